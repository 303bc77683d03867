"""Keeps descriptors for eggsfuse as systemd does: supervisor.py MOUNT_POINT. Each line of input is a command, as JSON.

It is a process of its own, because a process with open files of the mount cannot start another one while the mount has no daemon.
"""
import fcntl
import json
import os
import select
import socket
import subprocess
import sys
import tempfile

SILENCE_SECONDS_MAX = 240  # then the test hangs in a call, which ending the mount frees


class Supervisor:
    """The commands."""

    def __init__(self, point, place):
        self.point, self.address = point, f'{place}/notify'
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.address)
        self.stored = {}
        self.daemon = None

    def start(self, program, *options):
        """Starts a daemon. Returns its number when it is ready, or minus one minus its exit code."""
        def pass_descriptors():
            for number, descriptor in enumerate(self.stored.values(), 3):
                os.dup2(descriptor, number)

        variables = dict(os.environ, NOTIFY_SOCKET=self.address, LISTEN_FDS=str(len(self.stored)), LISTEN_FDNAMES=':'.join(self.stored))
        if not self.stored:
            del variables['LISTEN_FDNAMES']
        command = ['sh', '-c', 'LISTEN_PID=$$ exec "$@"', 'sh', program, '--mount', self.point, *options]
        self.daemon = subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, stdout=sys.stderr, close_fds=False, preexec_fn=pass_descriptors)
        while self.daemon.poll() is None:
            if self.receive(0.01) == 'ready':
                return self.daemon.pid
        return -1 - self.wait()

    def wait(self):
        """Returns the exit code of the daemon."""
        code = self.daemon.wait(SILENCE_SECONDS_MAX / 2)
        while self.receive(0):
            pass
        return code

    def names(self):
        return sorted(self.stored)

    def flip(self, name, offset, bits):
        """Changes one byte of a stored file."""
        os.pwrite(self.stored[name], bytes([os.pread(self.stored[name], 1, offset)[0] ^ bits]), offset)

    def receive(self, seconds):
        if not select.select([self.socket], [], [], seconds)[0]:
            return None
        text, descriptors, _, _ = socket.recv_fds(self.socket, 4096, 1)
        fields = dict(line.split('=', 1) for line in text.decode().splitlines())
        if 'FDSTORE' in fields:
            self.stored[fields['FDNAME']] = fcntl.fcntl(descriptors[0], fcntl.F_DUPFD_CLOEXEC, 100)
            os.close(descriptors[0])
        if 'FDSTOREREMOVE' in fields:
            os.close(self.stored.pop(fields['FDNAME']))
        return 'ready' if 'READY' in fields else 'other'

    def end(self):
        if self.daemon:
            self.daemon.kill()
        subprocess.run(['umount', '--force', '--lazy', '--no-canonicalize', '--internal-only', self.point], stderr=subprocess.DEVNULL, check=False)
        if self.daemon:
            self.daemon.wait()


def main():
    with tempfile.TemporaryDirectory(dir='/tmp') as place:
        supervisor = Supervisor(sys.argv[1], place)
        try:
            while select.select([sys.stdin], [], [], SILENCE_SECONDS_MAX)[0] and (line := sys.stdin.readline()):
                command, *arguments = json.loads(line)
                print(json.dumps(getattr(supervisor, command)(*arguments)), flush=True)
        finally:
            supervisor.end()


if __name__ == '__main__':
    main()
