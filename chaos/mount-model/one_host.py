"""One process makes the same calls on a mount and on a local disk. Both have to answer alike.

Without the policy `edit on`, the mount may refuse a call with EROFS. It may refuse to exchange a
hard link with a name in another directory. A second mount has to show each file that is not being
written.
"""
import os
from dataclasses import dataclass

import calls
from calls import NAMES, PICKS, outcome
from search import step

OPENS = [
    'WRONLY|CREAT|TRUNC', 'RDWR|CREAT', 'WRONLY|CREAT|APPEND', 'RDWR|CREAT|EXCL', 'RDONLY',
    'WRONLY', 'RDWR|TRUNC', 'RDONLY|CREAT',
]
# Content is inline up to 4 KiB, and stays in the memory of the mount up to 1 MiB.
SIZES = [3, 3, 3, 3, 3, 5000, 5000, 1_100_000]
OFFSETS = [0, 2, 6000]
DESCRIPTORS_MAX = 5


@dataclass
class Descriptor:
    """The same open on both file systems."""
    mounted: int
    local: int
    flags: int

    @property
    def writes(self):
        return self.flags & os.O_ACCMODE != os.O_RDONLY

    @property
    def reads(self):
        return self.flags & os.O_ACCMODE != os.O_WRONLY

    def local_status(self):
        return os.fstat(self.local)


class OneHost:
    def __init__(self, places):
        self.places = places
        self.mounted, self.other, self.local = places.first, places.observer, places.local
        self.descriptors = []
        self.writes = 0
        self.linked = set()  # local inodes that have had several names

    def both(self, call, mounted, local, refusal=None):
        """Makes a call on both file systems. Returns both results, or None after an error."""
        error, result = outcome(call, *mounted)
        if (error == 'EROFS' and not self.places.edits) or (error and error == refusal):
            return None
        expected, local_result = outcome(call, *local)
        assert error == expected, f'the mount answers {error}, a local disk {expected}'
        return None if error else (result, local_result)

    def by_name(self, call, *names, refusal=None):
        paths = [[root / name for name in names] for root in (self.mounted, self.local)]
        return self.both(call, *paths, refusal)

    def by_descriptor(self, call, descriptor):
        return self.both(call, [descriptor.mounted], [descriptor.local])

    def pick(self, number):
        return self.descriptors[number % len(self.descriptors)]

    def status(self, name):
        return outcome(os.stat, self.local / name)[1]

    def is_written(self, name):
        status = self.status(name)
        writers = [each.local_status() for each in self.descriptors if each.writes]
        return status and any(os.path.samestat(status, writer) for writer in writers)

    def add(self, opened, flags):
        if opened:
            self.descriptors.append(Descriptor(*opened, flags))

    @step(name=NAMES, how=OPENS)
    def open(self, name, how):
        flags = calls.flags_of(how)
        if len(self.descriptors) < DESCRIPTORS_MAX:
            self.add(self.by_name(lambda path: os.open(path, flags, 0o644), name), flags)

    @step(directory=['.', calls.DIRECTORY])
    def open_unnamed(self, directory):
        flags = os.O_TMPFILE | os.O_RDWR
        if len(self.descriptors) < DESCRIPTORS_MAX:
            self.add(self.by_name(lambda path: os.open(path, flags, 0o644), directory), flags)

    @step(name=NAMES, size=[0, 3, 5000], how=['TRUNC', 'APPEND'])
    def put(self, name, size, how):
        before = len(self.descriptors)
        self.open(name, f'WRONLY|CREAT|{how}')
        if len(self.descriptors) > before:
            self.write(before, size, 0)
            self.close(before)

    @step(which=PICKS, size=SIZES, offset=OFFSETS)
    def write(self, which, size, offset):
        self.writes += 1
        data, descriptor = calls.unique_bytes(self.writes, size), self.pick(which)
        self.by_descriptor(lambda number: os.pwrite(number, data, offset), descriptor)

    @step(which=PICKS, size=OFFSETS)
    def resize(self, which, size):
        self.by_descriptor(lambda number: os.ftruncate(number, size), self.pick(which))

    @step(which=PICKS, offset=[0, 2])
    def write_mapped(self, which, offset):
        self.writes += 1
        data, descriptor = calls.unique_bytes(self.writes, 1), self.pick(which)
        if descriptor.local_status().st_size > offset:
            self.by_descriptor(lambda number: calls.write_mapped(number, data, offset), descriptor)

    @step(which=PICKS, source=NAMES)
    def copy_into(self, which, source):
        descriptor, status = self.pick(which), self.status(source)
        if status and status.st_ino != descriptor.local_status().st_ino:
            mounted = self.mounted / source, descriptor.mounted
            self.both(calls.copy_into, mounted, (self.local / source, descriptor.local))

    @step(which=PICKS)
    def chmod_descriptor(self, which):
        self.by_descriptor(lambda number: os.fchmod(number, 0o640), self.pick(which))

    @step(is_killed=[False, True])
    def fork(self, is_killed):
        calls.in_child(lambda: None, is_killed)

    @step(which=PICKS, is_killed=[False, True])
    def write_in_child(self, which, is_killed):
        descriptor = self.pick(which)
        self.writes += 1
        data = calls.unique_bytes(self.writes, 3)
        if self.places.edits:
            self.by_descriptor(
                lambda number: calls.in_child(lambda: os.pwrite(number, data, 1), is_killed),
                descriptor)

    @step(name=NAMES, size=SIZES)
    def crash(self, name, size):
        """A program is killed while it writes a file anew. That changes it only under `edit on`."""
        def work(root):
            os.write(os.open(root / name, calls.flags_of(OPENS[0]), 0o644), b'x' * size)
        if self.places.edits or not self.is_written(name):
            for root in [self.mounted, self.local][:1 + self.places.edits]:
                calls.in_child(lambda: work(root), is_killed=True)

    @step()
    def move_directory_and_back(self):
        for names in (calls.DIRECTORY, 'moved'), ('moved', calls.DIRECTORY):
            paths = [[root / name for name in names] for root in (self.mounted, self.local)]
            for source, to in paths:
                os.rename(source, to)

    @step(name=NAMES, size=OFFSETS)
    def truncate(self, name, size):
        self.by_name(lambda path: os.truncate(path, size), name)

    @step(which=PICKS)
    def sync(self, which):
        self.by_descriptor(os.fsync, self.pick(which))

    @step(which=PICKS)
    def close_duplicate(self, which):
        self.by_descriptor(lambda number: os.close(os.dup(number)), self.pick(which))

    @step(which=PICKS)
    def close(self, which):
        descriptor = self.pick(which)
        self.descriptors.remove(descriptor)
        os.close(descriptor.local)
        os.close(descriptor.mounted)

    @step(source=NAMES, to=NAMES, flags=[0, 0, calls.NOREPLACE, calls.EXCHANGE])
    def rename(self, source, to, flags):
        inodes = {status.st_ino for status in map(self.status, (source, to)) if status}
        refusal = 'EXDEV' if flags == calls.EXCHANGE and inodes & self.linked else None
        self.by_name(lambda *paths: calls.rename(*paths, flags), source, to, refusal=refusal)

    @step(source=NAMES, to=NAMES)
    def link(self, source, to):
        if self.by_name(os.link, source, to):
            self.linked.add(self.status(to).st_ino)

    @step(which=PICKS, to=NAMES)
    def link_descriptor(self, which, to):
        descriptor = self.pick(which)
        if descriptor.writes:
            mounted = descriptor.mounted, self.mounted / to
            local = descriptor.local, self.local / to
            if self.both(calls.link_descriptor, mounted, local):
                self.linked.add(self.status(to).st_ino)

    @step(name=NAMES)
    def unlink(self, name):
        self.by_name(os.unlink, name)

    @step(name=NAMES, mode=[0o600, 0o755])
    def chmod(self, name, mode):
        self.by_name(lambda path: os.chmod(path, mode), name)

    @step(name=NAMES, value=[b'1', b'2', None])
    def set_xattr(self, name, value):
        if value:
            self.by_name(lambda path: os.setxattr(path, 'user.key', value), name)
        else:
            self.by_name(lambda path: os.removexattr(path, 'user.key'), name)

    @step(name=NAMES)
    def set_time(self, name):
        self.by_name(lambda path: os.utime(path, (7, 7)), name)

    @step(which=PICKS)
    def read(self, which):
        descriptor = self.pick(which)
        mounted, local = os.fstat(descriptor.mounted), descriptor.local_status()
        assert (mounted.st_size, mounted.st_mode) == (local.st_size, local.st_mode)
        assert bool(mounted.st_nlink) == bool(local.st_nlink), 'only one of them has a name'
        if descriptor.reads:
            assert calls.read_all(descriptor.mounted) == calls.read_all(descriptor.local)

    @step()
    def compare(self):
        names = calls.files_below(self.local)
        assert calls.files_below(self.mounted) == names
        self.compare_files(self.mounted, names)

    @step()
    def compare_other_host(self):
        names = calls.files_below(self.local)
        if self.places.edits or not any(descriptor.writes for descriptor in self.descriptors):
            assert calls.files_below(self.other) == names
        self.compare_files(self.other, [name for name in names if not self.is_written(name)])

    def compare_files(self, root, names):
        for name in names:
            mounted, local = calls.description(root / name), calls.description(self.local / name)
            assert mounted == local, f'{root / name} is {mounted}, on a local disk {local}'
            assert (os.stat(root / name).st_mtime == 7) == (self.status(name).st_mtime == 7), name

    def finish(self):
        while self.descriptors:
            self.close(0)
        self.compare_other_host()
        self.compare()

    def abandon(self):
        while self.descriptors:
            outcome(self.close, 0)
