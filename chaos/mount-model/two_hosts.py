"""Two hosts append lines to the same few files, and rename, link and remove them.

A third mount shows what is published. The rules are those of docs/use/mount.md:

- If the last close of a host succeeds, its lines are published, unless a program has removed,
  replaced or truncated the file meanwhile.
- A published line disappears only if a program removes, replaces or truncates its file.
- A host reads what is published, unless it has changes of its own.
- A call fails with ESTALE only if the other host has used the file meanwhile.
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
class Session:
    """The time in which one host has a file open for writing."""
    host: int
    # All names that it may have had, on any host.
    aliases: set
    lines: set = field(default_factory=set)
    # Whether a program has removed, replaced or truncated it.
    is_overridden: bool = False
    # Whether a program has truncated it, or renamed it over another file.
    overrides: bool = False
    is_contested: bool = False
    # Whether its host may see something else than other hosts.
    is_dirty: bool = False


def lines_below(root):
    return {name: set((root / name).read_bytes().split()) for name in calls.files_below(root)}


class TwoHosts:
    def __init__(self, places):
        self.places = places
        self.roots = places.first, places.second
        self.descriptors = []
        self.written = 0
        self.published = {}

    def sessions(self):
        return {session for _, session in self.descriptors}

    def observe(self, may_lose=()):
        """Checks that only the files of these names have lost lines."""
        now = lines_below(self.places.observer)
        lines = set().union(*now.values())
        for name, before in self.published.items():
            assert name in may_lose or before <= lines, f'{name} has lost {before - lines}'
        self.published = now
        return lines

    def touch(self, host, names, overridden=()):
        for session in self.sessions():
            session.is_contested |= session.host != host and bool(session.aliases & set(names))
            session.is_overridden |= bool(session.aliases & set(overridden))

    def covered(self, host, name):
        """The published files that a host may have replaced with its open file of this name."""
        own = [each for each in self.sessions() if each.host == host and name in each.aliases]
        return [alias for each in own if each.overrides for alias in each.aliases]

    @step(host=HOSTS, name=NAMES, how=OPENS)
    def open(self, host, name, how):
        if len(self.descriptors) == DESCRIPTORS_MAX:
            return
        flags = calls.flags_of(f'RDWR|APPEND|{how}')
        error, number = outcome(os.open, self.roots[host] / name, flags)
        if error:
            assert error == 'EEXIST' and 'EXCL' in how, error
            return
        node = os.fstat(number).st_ino
        same = [session for other, session in self.descriptors
                if session.host == host and os.fstat(other).st_ino == node]
        session = same[0] if same else Session(host, {name})
        session.aliases.add(name)
        session.overrides |= 'TRUNC' in how
        session.is_dirty |= 'TRUNC' in how or name not in self.published
        session.is_contested |= any(name in other.aliases for other in self.sessions() - {session})
        self.touch(host, [name], [name] * ('TRUNC' in how))
        if 'TRUNC' in how:
            session.lines.clear()
        self.descriptors.append((number, session))
        self.observe()

    @step(host=HOSTS, name=NAMES, how=OPENS)
    def put(self, host, name, how):
        before = len(self.descriptors)
        self.open(host, name, how)
        if len(self.descriptors) > before:
            self.write(before)
            self.close(before)

    def pick(self, number):
        return self.descriptors[number % len(self.descriptors)]

    @step(which=PICKS)
    def write(self, which):
        number, session = self.pick(which)
        self.written += 1
        line = b'%d' % self.written
        session.is_dirty = True
        if self.succeeds(session, os.write, number, line + b'\n'):
            session.lines.add(line)

    @step(which=PICKS)
    def clear(self, which):
        number, session = self.pick(which)
        session.overrides = session.is_dirty = True
        self.touch(session.host, session.aliases, session.aliases)
        self.succeeds(session, os.ftruncate, number, 0)

    @step(host=HOSTS, name=NAMES)
    def truncate(self, host, name):
        error, _ = outcome(os.truncate, self.roots[host] / name, 0)
        assert error in (None, 'ENOENT'), error
        if error:
            return
        self.touch(host, [name], [name])
        own = [each for each in self.sessions() if each.host == host and name in each.aliases]
        for session in own:
            session.overrides = session.is_dirty = True
        self.observe({name}.union(*(session.aliases for session in own)))

    @step(host=HOSTS, name=NAMES)
    def put_unnamed(self, host, name):
        self.written += 1
        line = b'%d' % self.written
        with open(os.open(self.roots[host], os.O_TMPFILE | os.O_WRONLY), 'wb', 0) as file:
            file.write(line + b'\n')
            error, _ = outcome(calls.link_descriptor, file.fileno(), self.roots[host] / name)
            assert error in (None, 'EEXIST'), error
            self.touch(host, [name])
            assert (line in self.observe()) == (not error)

    def succeeds(self, session, call, *arguments):
        error, _ = outcome(call, *arguments)
        assert not error or error == 'ESTALE' and session.is_contested, error
        self.touch(session.host, session.aliases, ())
        for other in self.sessions() - {session}:
            other.is_overridden |= session.overrides and bool(other.aliases & session.aliases)
        return not error

    @step(which=PICKS)
    def sync(self, which):
        number, session = self.pick(which)
        is_stored = self.succeeds(session, os.fsync, number)
        session.is_dirty &= not is_stored
        self.check_stored(session, is_stored)

    @step(which=PICKS)
    def close(self, which):
        number, session = self.descriptors.pop(which % len(self.descriptors))
        # Two sessions may be one file of the mount.
        is_last = not any(other.host == session.host and other.aliases & session.aliases
                          for other in self.sessions())
        self.check_stored(session, self.succeeds(session, os.close, number) and is_last)

    def check_stored(self, session, is_acknowledged):
        related = [other for other in self.sessions() | {session}
                   if other.host == session.host and other.aliases & session.aliases]
        lines = self.observe([name for each in related if each.overrides for name in each.aliases])
        if is_acknowledged and not session.is_overridden:
            assert session.lines <= lines, f'{session.lines - lines} were acknowledged and are lost'

    @step(host=HOSTS, source=NAMES, to=NAMES, flags=[0, calls.NOREPLACE])
    def rename(self, host, source, to, flags):
        error, _ = outcome(calls.rename, self.roots[host] / source, self.roots[host] / to, flags)
        assert error in (None, 'ENOENT', 'EEXIST', 'EXDEV', 'EBUSY'), error
        if not error and source != to:
            self.touch(host, [source, to], [to] * (not flags))
            self.add_alias(host, source, to, overrides=not flags)
        self.observe([to] * (not error and not flags) + self.covered(host, source))

    @step(host=HOSTS, source=NAMES, to=NAMES)
    def link(self, host, source, to):
        error, _ = outcome(os.link, self.roots[host] / source, self.roots[host] / to)
        is_contested = any(each.is_contested and source in each.aliases for each in self.sessions())
        assert error in [None, 'ENOENT', 'EEXIST', 'EXDEV'] + ['ESTALE'] * is_contested, error
        if not error:
            self.touch(host, [source, to])
            self.add_alias(host, source, to, overrides=False)
        self.observe()

    def add_alias(self, host, source, to, overrides):
        for session in self.sessions():
            if source in session.aliases:
                session.aliases.add(to)
                session.overrides |= overrides and session.host == host
                session.is_contested |= any(other is not session and to in other.aliases
                                            for other in self.sessions())

    @step(host=HOSTS, name=NAMES)
    def unlink(self, host, name):
        error, _ = outcome(os.unlink, self.roots[host] / name)
        assert error in (None, 'ENOENT'), error
        if not error:
            self.touch(host, [name], [name])
        self.observe([name] * (not error))

    @step(host=HOSTS, name=NAMES)
    def read(self, host, name):
        """A host sees what is published, except in files that it is writing itself."""
        if any(each.host == host and name in each.aliases and each.is_dirty
               for each in self.sessions()):
            return
        _, content = outcome((self.roots[host] / name).read_bytes)
        seen = None if content is None else set(content.split())
        assert seen == self.published.get(name), f'{seen}, other hosts {self.published.get(name)}'

    def finish(self):
        while self.descriptors:
            self.close(0)
        for root in self.roots:
            seen = lines_below(root)
            assert seen == self.published, f'{root} shows {seen}, other hosts {self.published}'

    def abandon(self):
        for number, _ in self.descriptors:
            outcome(os.close, number)
