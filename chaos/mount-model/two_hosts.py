"""Two hosts append lines to the same few files, and truncate, rename, link and remove them.

A third mount shows what is stored. The rules are those of docs/use/mount.md:

- All hosts see the same names, and a file keeps its inode number.
- A line that `close` or `fsync` has acknowledged is in its file, once, until a truncation.
- A truncation that is acknowledged has removed all lines that were acknowledged before it.
- No call fails because of the other host.
"""
import os
from dataclasses import dataclass, field

import calls
from calls import NAMES, PICKS, outcome
from search import step

HOSTS = [0, 1]
OPENS = ['CREAT', 'CREAT|EXCL', 'CREAT|TRUNC']
DESCRIPTORS_MAX = 4


@dataclass(eq=False)
class ModelFile:
    inode: int
    # The lines that it must have, may have, and has had for certain.
    required: set = field(default_factory=set)
    allowed: set = field(default_factory=set)
    acknowledged: set = field(default_factory=set)


@dataclass(eq=False)
class Descriptor:
    number: int
    host: int
    file: ModelFile
    written: set = field(default_factory=set)
    # What the next `close` or `fsync` adds to the required lines, and takes from the allowed ones.
    adds: set = field(default_factory=set)
    removes: set = field(default_factory=set)
    is_truncating: bool = False


class TwoHosts:
    def __init__(self, places):
        self.roots = places.first, places.second, places.observer
        self.descriptors = []
        self.files = {}
        self.lines = 0

    def pick(self, number):
        return self.descriptors[number % len(self.descriptors)]

    def opens_of(self, file):
        return [each for each in self.descriptors if each.file is file]

    def next_line(self):
        self.lines += 1
        return b'%d\n' % self.lines

    def note_truncation(self, file):
        """Returns the lines that have to disappear."""
        file.required.clear()
        for each in self.opens_of(file):
            each.adds.clear()
        return set(file.acknowledged)

    def note_acknowledgement(self, descriptor):
        file = descriptor.file
        file.required |= descriptor.adds
        file.acknowledged |= descriptor.written
        file.allowed -= descriptor.removes
        descriptor.is_truncating = False
        self.compare(host=2)

    @step(host=HOSTS, name=NAMES, how=OPENS)
    def open(self, host, name, how):
        if len(self.descriptors) == DESCRIPTORS_MAX:
            return
        flags = calls.flags_of(f'RDWR|APPEND|{how}')
        error, number = outcome(os.open, self.roots[host] / name, flags)
        assert error == ('EEXIST' if 'EXCL' in how and name in self.files else None), error
        if not error:
            file = self.files.setdefault(name, ModelFile(os.fstat(number).st_ino))
            self.descriptors.append(Descriptor(number, host, file))
            if 'TRUNC' in how:
                self.descriptors[-1].removes = self.note_truncation(file)
                self.descriptors[-1].is_truncating = True

    @step(host=HOSTS, name=NAMES, how=OPENS)
    def put(self, host, name, how):
        before = len(self.descriptors)
        self.open(host, name, how)
        if len(self.descriptors) > before:
            self.write(before)
            self.close(before)

    @step(which=PICKS)
    def write(self, which):
        descriptor, line = self.pick(which), self.next_line()
        os.write(descriptor.number, line)
        descriptor.file.allowed.add(line)
        descriptor.written.add(line)
        others = [each for each in self.opens_of(descriptor.file) if each.host != descriptor.host]
        if not any(each.is_truncating for each in others):
            descriptor.adds.add(line)

    @step(which=PICKS)
    def clear(self, which):
        descriptor = self.pick(which)
        os.ftruncate(descriptor.number, 0)
        descriptor.removes = self.note_truncation(descriptor.file)
        descriptor.is_truncating = True

    @step(host=HOSTS, name=NAMES)
    def truncate(self, host, name):
        error, _ = outcome(os.truncate, self.roots[host] / name, 0)
        assert error == (None if name in self.files else 'ENOENT'), error
        if file := self.files.get(name):
            file.allowed -= self.note_truncation(file)

    @step(host=HOSTS, name=NAMES)
    def put_unnamed(self, host, name):
        line = self.next_line()
        with open(os.open(self.roots[host], os.O_TMPFILE | os.O_WRONLY), 'wb', 0) as file:
            file.write(line)
            error, _ = outcome(calls.link_descriptor, file.fileno(), self.roots[host] / name)
            assert error == ('EEXIST' if name in self.files else None), error
            self.files.setdefault(
                name, ModelFile(os.fstat(file.fileno()).st_ino, {line}, {line}, {line}))

    @step(which=PICKS)
    def sync(self, which):
        os.fsync(self.pick(which).number)
        self.note_acknowledgement(self.pick(which))

    @step(which=PICKS)
    def close(self, which):
        descriptor = self.descriptors.pop(which % len(self.descriptors))
        os.close(descriptor.number)
        self.note_acknowledgement(descriptor)

    def hard_link(self, call, host, source, to, may_replace):
        """Returns true if `to` has become a new name of the file."""
        error, _ = outcome(call, self.roots[host] / source, self.roots[host] / to)
        is_taken = to in self.files and not may_replace
        assert error == ('ENOENT' if source not in self.files else 'EEXIST' if is_taken else None), error
        if error or self.files[source] is self.files.get(to):
            return False
        self.files[to] = self.files[source]
        return True

    @step(host=HOSTS, source=NAMES, to=NAMES, flags=[0, calls.NOREPLACE])
    def rename(self, host, source, to, flags):
        if self.hard_link(lambda *paths: calls.rename(*paths, flags), host, source, to, not flags):
            del self.files[source]

    @step(host=HOSTS, source=NAMES, to=NAMES)
    def link(self, host, source, to):
        self.hard_link(os.link, host, source, to, may_replace=False)

    @step(host=HOSTS, name=NAMES)
    def unlink(self, host, name):
        error, _ = outcome(os.unlink, self.roots[host] / name)
        assert error == (None if self.files.pop(name, None) else 'ENOENT'), error

    @step(host=HOSTS)
    def compare(self, host):
        root = self.roots[host]
        assert calls.files_below(root) == sorted(self.files), calls.files_below(root)
        for name, file in self.files.items():
            lines = (root / name).read_bytes().splitlines(keepends=True)
            assert len(set(lines)) == len(lines), f'{name} has {lines}'
            assert file.required <= set(lines) <= file.allowed, f'{name} has {lines}, not {file}'
            assert os.stat(root / name).st_ino == file.inode, f'{name} has another inode'

    def finish(self):
        while self.descriptors:
            self.close(0)
        for host in HOSTS:
            self.compare(host)
        for name in self.files:
            assert len({(root / name).read_bytes() for root in self.roots}) == 1, name

    def abandon(self):
        for descriptor in self.descriptors:
            outcome(os.close, descriptor.number)
