"""Libraries that save checkpoints or objects over earlier ones."""
from .tool import Library, expect, noise


def weights(step):
    import torch
    return {name: torch.full((40_000,), float(step)) for name in ('first', 'second')}


class DistributedCheckpoint(Library):
    """A checkpoint has several files. So it is saved under a new name, and then renamed."""
    name = 'torch.distributed.checkpoint'
    package = 'torch'
    conda_python = needs_micromamba = True

    def save(self, folder, step):
        from torch.distributed import checkpoint
        checkpoint.save(weights(step), checkpoint_id=folder / 'unfinished')
        (folder / 'unfinished').rename(folder / f'step-{step}')

    def create(self, folder):
        self.save(folder, 1)

    def update(self, folder):
        self.save(folder, 2)

    def read(self, folder, updated):
        from torch.distributed import checkpoint
        checkpoint.load(state := weights(0), checkpoint_id=max(folder.glob('step-*')))
        expect([tensor.unique().tolist() for tensor in state.values()], [[1 + updated]] * 2)


class SafetensorsExport(Library):
    """The writer stores a header, opens the file again with `r+b`, and writes at its end."""
    name = 'torch (Hugging Face export)'
    package = 'torch'
    conda_python = needs_micromamba = True

    def export(self, folder, step):
        from torch.distributed import checkpoint
        writer = checkpoint.HuggingFaceStorageWriter(str(folder), save_distributed=True, enable_consolidation=True)
        checkpoint.save(weights(step), storage_writer=writer)

    def create(self, folder):
        self.export(folder, 1)

    def update(self, folder):
        self.export(folder, 2)

    def read(self, folder, updated):
        from safetensors.torch import load_file
        exported, = folder.glob('*.safetensors')
        expect([tensor.unique().tolist() for tensor in load_file(exported).values()], [[1 + updated]] * 2)


class ObStore(Library):
    """It makes the ETag of a new file from an `fstat`, before it closes the file."""
    name = 'obstore'

    def store(self, folder):
        from obstore.store import LocalStore
        return LocalStore(folder)

    def put(self, folder, seed):
        store = self.store(folder)
        for key, size in ('small', 100), ('parts', 12 << 20):
            tag = store.put(key, noise(seed, size))['e_tag']
            expect(store.head(key)['e_tag'], tag)
            (self.local / key).write_text(tag)

    def create(self, folder):
        self.put(folder, 1)

    def update(self, folder):
        self.put(folder, 2)

    def read(self, folder, updated):
        for key in 'small', 'parts':
            found = bytes(self.store(folder).get(key, options={'if_match': (self.local / key).read_text()}).bytes())
            expect(found, noise(1 + updated, len(found)))
