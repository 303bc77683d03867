"""Libraries that log training runs. All of them append to their files."""
import os

from .tool import Library, expect

STEPS = 6


def scalars(folder):
    from tensorboard.backend.event_processing.event_accumulator import EventAccumulator
    return [event.step for event in EventAccumulator(str(folder)).Reload().Scalars('loss')]


class TensorBoard(Library):
    """Its writer opens the log anew for each flush."""
    name = 'tensorboard'

    def log(self, folder, begin):
        from tensorboard.compat.proto.event_pb2 import Event
        from tensorboard.compat.proto.summary_pb2 import Summary
        from tensorboard.summary.writer.event_file_writer import EventFileWriter
        writer = EventFileWriter(str(folder), filename_suffix=f'.{begin}')
        for step in range(begin, begin + STEPS):
            writer.add_event(Event(step=step, summary=Summary(value=[Summary.Value(tag='loss', simple_value=step)])))
            writer.flush()
        writer.close()

    def create(self, folder):
        self.log(folder, 0)

    def update(self, folder):
        self.log(folder, STEPS)

    def read(self, folder, updated):
        expect(sorted(scalars(folder)), list(range(STEPS * (1 + updated))))


class Lightning(Library):
    """Logs for TensorBoard and to a CSV file. The update continues from a checkpoint."""
    name = 'lightning'
    conda_python = needs_micromamba = True

    def train(self, folder, epochs, checkpoint):
        import lightning
        import torch
        from lightning.pytorch import callbacks, loggers

        class Model(lightning.LightningModule):
            def __init__(self):
                super().__init__()
                self.layer = torch.nn.Linear(2, 1)

            def training_step(self, batch):
                loss = self.layer(batch).sum()
                self.log('loss', loss)
                return loss

            def configure_optimizers(self):
                return torch.optim.SGD(self.parameters())

        logs = [loggers.TensorBoardLogger(folder, 'board', version=0),
                loggers.CSVLogger(folder, 'csv', version=epochs, flush_logs_every_n_steps=2)]
        saving = callbacks.ModelCheckpoint(folder / 'saved', save_last=True, enable_version_counter=False)
        trainer = lightning.Trainer(max_epochs=epochs, logger=logs, callbacks=[saving], log_every_n_steps=1,
                                    enable_progress_bar=False)
        trainer.fit(Model(), torch.utils.data.DataLoader(torch.ones(STEPS, 2)), ckpt_path=checkpoint)

    def create(self, folder):
        self.train(folder, 1, None)

    def update(self, folder):
        self.train(folder, 2, folder / 'saved/last.ckpt')

    def read(self, folder, updated):
        import torch
        steps = STEPS * (1 + updated)
        expect(sorted(scalars(folder / 'board/version_0')), list(range(steps)))
        expect(len((folder / f'csv/version_{1 + updated}/metrics.csv').read_text().splitlines()), 1 + STEPS)
        expect(torch.load(folder / 'saved/last.ckpt')['global_step'], steps)


class MlFlow(Library):
    name = 'mlflow (file store)'
    package = 'mlflow-skinny'

    def client(self, folder):
        os.environ |= {'MLFLOW_ALLOW_FILE_STORE': 'true', 'MLFLOW_DISABLE_TELEMETRY': 'true'}
        import mlflow
        return mlflow.MlflowClient((folder / 'mlruns').as_uri())

    def log(self, client, run, begin):
        for step in range(begin, begin + STEPS):
            client.log_metric(run, 'loss', step, step=step)
        client.set_terminated(run)

    def create(self, folder):
        client = self.client(folder)
        run = client.create_run(client.create_experiment('one')).info.run_id
        (self.local / 'run').write_text(run)
        self.log(client, run, 0)

    def update(self, folder):
        self.log(self.client(folder), (self.local / 'run').read_text(), STEPS)

    def read(self, folder, updated):
        history = self.client(folder).get_metric_history((self.local / 'run').read_text(), 'loss')
        expect([point.step for point in history], list(range(STEPS * (1 + updated))))


class Optuna(Library):
    name = 'optuna (journal)'
    package = 'optuna'

    def study(self, folder):
        import optuna
        from optuna.storages.journal import JournalFileBackend, JournalStorage
        storage = JournalStorage(JournalFileBackend(str(folder / 'journal.log')))
        return optuna.create_study(storage=storage, study_name='one', load_if_exists=True)

    def create(self, folder):
        self.study(folder).optimize(lambda trial: trial.suggest_float('x', 0, 1), n_trials=STEPS)

    update = create

    def read(self, folder, updated):
        expect([trial.state.name for trial in self.study(folder).trials], ['COMPLETE'] * STEPS * (1 + updated))
