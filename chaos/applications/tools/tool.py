"""What a tool is: a name, a version, and three steps in a folder of the mount.

Each step runs in a process of its own, so that a later step finds only what an earlier one has stored.
"""
import importlib.metadata
import re
import subprocess


class Tool:
    """`read` is told whether `update` has succeeded, and compares values with `expect`."""
    name = ''
    debian_python = False  # the library is a Debian package, which only Debian's Python finds
    conda_python = False  # the library comes from conda-forge
    needs_micromamba = False
    local = None  # a folder on a local disk, also for all three steps

    def version(self):
        raise NotImplementedError

    def create(self, folder):
        raise NotImplementedError

    def update(self, folder):
        raise NotImplementedError

    def read(self, folder, updated):
        raise NotImplementedError


class Library(Tool):
    """A Python library; `package` is its name in the package index, if that is not the name of the tool."""
    package = ''

    def version(self):
        return importlib.metadata.version(self.package or self.name)


class Program(Tool):
    """A command; `ask` prints its version."""
    ask = ()

    def version(self):
        return re.search(r'\d+(\.\d+)+', run(*self.ask)).group()


class Mismatch(Exception):
    """A tool has read other values than it wrote."""


def expect(found, wanted):
    if found != wanted:
        raise Mismatch(f'wrong values: {str(found)[:40]} instead of {str(wanted)[:40]}')


def run(*command, cwd=None, text=None):
    """Returns the output of a command. A command that fails ends the step with the last words that it wrote."""
    words = [str(word) for word in command]
    done = subprocess.run(words, cwd=cwd, input=text, capture_output=True, text=True, errors='replace')
    if done.returncode:
        raise SystemExit(f'{done.stdout}\n{done.stderr}\n{words[0]} failed' if not done.stderr.strip() else done.stderr)
    return done.stdout or done.stderr


def write(path, content):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)


def noise(seed, size):
    """The same bytes for the same seed; no tool can compress them."""
    import random
    return random.Random(seed).randbytes(size)
