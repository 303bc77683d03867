"""The way for a test in Python to get a cluster of real programs: `with LocalCluster(programs, '--no-mount') as cluster`."""
import contextlib
import os
import subprocess
import time
from pathlib import Path

# The command of `eggsrun exec`. It waits for a line or for the end of its input, so the cluster also ends if this process is killed.
HOLDER = 'env | grep ^EGGS_; echo; read -r _'


def run(*command):
    """Returns the output of a command that must succeed."""
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f'{" ".join(map(str, command))}: {done.stdout}{done.stderr}'
    return done.stdout


class LocalCluster(contextlib.ExitStack):
    """A running cluster. It puts the variables of `eggsrun exec` into os.environ, so a process can have only one at a time.

    `programs` is the folder of eggsrun and the other programs, or None to search PATH. `options` are those of `eggsrun exec`.
    The end of a `with` block, or `close`, stops the cluster and removes its files.
    """

    def __init__(self, programs, *options):
        super().__init__()
        self.programs = programs
        # In its own session, the cluster outlasts Ctrl-C until the test has cleaned up.
        self.process = subprocess.Popen([self.program('eggsrun'), 'exec', *options, '--', 'sh', '-c', HOLDER],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True)
        # A line, because a forked child of the test may keep the pipe open.
        self.callback(self.process.communicate, '\n')
        variables = dict(line.split('=', 1) for line in iter(lambda: self.process.stdout.readline().rstrip('\n'), ''))
        if not variables:
            self.close()
            raise RuntimeError(f'the cluster did not start: eggsrun has exited with {self.process.returncode}')
        os.environ.update(variables)
        self.directory = Path(variables['EGGS_RUN_DIR'])
        self.mount = Path(variables['EGGS_MOUNT']) if 'EGGS_MOUNT' in variables else None
        # The next cluster must not take this directory for the user's choice.
        if variables['EGGS_SPOOL_DIR'] == variables['EGGS_RUN_DIR']:
            self.callback(os.environ.pop, 'EGGS_SPOOL_DIR')

    def program(self, name):
        return Path(self.programs, name) if self.programs else name

    def eggsrun(self, *words):
        return run(self.program('eggsrun'), *words)

    def cli(self, *words):
        return run(self.program('eggscli'), *words)

    def is_healthy(self):
        return subprocess.run([self.program('eggscli'), 'status'], stdout=subprocess.DEVNULL, check=False).returncode == 0

    def add_mount(self, name, *options):
        """Mounts the cluster once more, as a further host would. `options` are those of eggsfuse."""
        return ExtraMount(self, name, options)


class ExtraMount:
    """A mount in the directory of a cluster. It ends with the cluster."""

    def __init__(self, cluster, name, options):
        self.path, ready, log = (cluster.directory / part for part in (name, f'{name}.ready', f'log/{name}.log'))
        self.path.mkdir()
        with log.open('w') as output:
            command = [cluster.program('eggsfuse'), '--mount', self.path, '--ready-file', ready, *options]
            self.process = subprocess.Popen(command, stderr=output)
        cluster.callback(self.kill)
        while not ready.exists():
            if self.process.poll() is not None:
                raise RuntimeError(log.read_text())
            time.sleep(0.1)

    def kill(self):
        self.process.kill()
        self.process.wait()
        subprocess.run(['fusermount3', '-uzq', self.path], check=False)
