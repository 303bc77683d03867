"""Commands that make, change and read files."""
import os
import shutil
import sys

from . import web_server
from .tool import Program, expect, noise, run, write

SIZE = 3_000_000


class Shell(Program):
    name = 'bash (echo >>)'
    ask = 'bash', '--version'

    def create(self, folder):
        run('bash', '-c', 'echo one > log', cwd=folder)

    def update(self, folder):
        run('bash', '-c', 'echo two >> log', cwd=folder)

    def read(self, folder, updated):
        expect(run('cat', 'log', cwd=folder), 'one\ntwo\n' if updated else 'one\n')


class Git(Program):
    """An ordinary clone: commits append to the log of references."""
    name = 'git'
    ask = 'git', '--version'

    def git(self, folder, *words):
        settings = 'user.name=n', 'user.email=e', 'safe.directory=*', 'gc.auto=0'
        options = [word for setting in settings for word in ('-c', setting)]
        return run('git', *options, *words, cwd=folder)

    def create(self, folder):
        self.git(folder, 'init', '-q', '--bare', 'origin')
        self.git(folder, 'clone', '-q', 'origin', 'clone')
        for number in range(50):
            write(folder / f'clone/{number % 7}/{number}', noise(number, 2_000))
        self.git(folder / 'clone', 'add', '-A')
        self.git(folder / 'clone', 'commit', '-qm', 'one')

    def update(self, folder):
        write(folder / 'clone/more', b'more')
        self.git(folder / 'clone', 'add', '-A')
        self.git(folder / 'clone', 'commit', '-qm', 'two')
        self.git(folder / 'clone', 'push', '-q')
        self.git(folder / 'clone', 'gc', '-q')

    def read(self, folder, updated):
        self.git(folder / 'clone', 'fsck', '--strict')
        commits = self.git(folder / 'clone', 'log', '--format=%s').split()
        expect(commits, ['two', 'one'] if updated else ['one'])
        if updated:  # a refused commit leaves its file behind
            expect(self.git(folder / 'clone', 'status', '--short'), '')


class Rsync(Program):
    name = 'rsync'
    ask = 'rsync', '--version'
    options = ('-a',)

    def copy(self, folder, seed):
        """The source is the same each time, but for the middle of a file."""
        source = self.local / 'source'
        write(source / 'dir/small', b'small')
        write(source / 'large', noise(1, SIZE) + noise(seed, 1000) + noise(2, SIZE + seed))
        run('rsync', *self.options, f'{source}/', folder / 'copy')
        return run('rsync', '-anic', f'{source}/', folder / 'copy')

    def create(self, folder):
        expect(self.copy(folder, 3), '')

    def update(self, folder):
        expect(self.copy(folder, 4), '')

    def read(self, folder, updated):
        middle = (folder / 'copy/large').read_bytes()[SIZE:SIZE + 1000]
        expect(middle, noise(4 if updated else 3, 1000))


class RsyncInPlace(Rsync):
    name = 'rsync --inplace'
    options = '-a', '--inplace', '--no-whole-file'


class Aria2(Program):
    """The update continues a download of which half is there."""
    name = 'aria2'
    ask = 'aria2c', '--version'

    def fetch(self, folder, *options):
        with web_server.serve(noise(1, SIZE)) as address:
            run('aria2c', '-q', '-c', '-x4', '-s4', '-k1M', *options, '-d', folder, '-o', 'file', address)

    def create(self, folder):
        self.fetch(folder)
        expect((folder / 'file').read_bytes(), noise(1, SIZE))
        write(folder / 'file', noise(1, SIZE)[:SIZE // 2])

    def update(self, folder):
        self.fetch(folder)

    def read(self, folder, updated):
        # aria2 lets the file grow before it meets a refusal. Its control file then marks it as unfinished.
        is_unfinished = not updated and (folder / 'file.aria2').exists()
        found = (folder / 'file').read_bytes()[:SIZE // 2 if is_unfinished else None]
        expect(found, noise(1, SIZE)[:SIZE if updated else SIZE // 2])


class Vim(Program):
    name = 'vim'
    ask = 'vim', '--version'

    def edit(self, folder, *commands):
        words = [word for command in commands for word in ('-c', command)]
        run('vim', '-N', '-u', 'NONE', '-i', 'NONE', '-es', *words, '-c', 'wq', 'text', cwd=folder)

    def create(self, folder):
        self.edit(folder, 'set backup', 'call setline(1, "one")')

    def update(self, folder):
        self.edit(folder, 'set backup', '%s/one/two/')

    def read(self, folder, updated):
        expect((folder / 'text').read_text(), 'two\n' if updated else 'one\n')


class Tar(Program):
    name = 'tar -r'
    ask = 'tar', '--version'

    def create(self, folder):
        write(self.local / 'one', noise(1, SIZE))
        write(self.local / 'two', b'two')
        run('tar', 'cf', folder / 'a.tar', '-C', self.local, 'one')

    def update(self, folder):
        run('tar', 'rf', folder / 'a.tar', '-C', self.local, 'two')

    def read(self, folder, updated):
        expect(run('tar', 'tf', 'a.tar', cwd=folder).split(), ['one', 'two'] if updated else ['one'])
        run('tar', 'xf', 'a.tar', cwd=folder)
        expect((folder / 'one').read_bytes(), noise(1, SIZE))


class Zip(Program):
    name = 'zip'
    ask = 'zip', '-v'

    def version(self):
        return run('zip', '-v').split('This is Zip ')[1].split()[0]

    def add(self, folder, name):
        write(self.local / name, noise(name, SIZE))
        run('zip', '-q', folder / 'a.zip', name, cwd=self.local)

    def create(self, folder):
        self.add(folder, 'one')

    def update(self, folder):
        self.add(folder, 'two')

    def read(self, folder, updated):
        run('unzip', '-q', 'a.zip', cwd=folder)
        for name in ('one', 'two') if updated else ('one',):
            expect((folder / name).read_bytes(), noise(name, SIZE))


class DpkgDeb(Program):
    name = 'dpkg-deb'
    ask = 'dpkg-deb', '--version'

    def build(self, folder, version):
        control = f'Package: a\nVersion: {version}\nArchitecture: all\nMaintainer: a <a@example.org>\nDescription: a\n'
        write(folder / 'tree/DEBIAN/control', control.encode())
        write(folder / 'tree/usr/share/a/file', noise(version, SIZE))
        run('dpkg-deb', '-b', 'tree', 'a.deb', cwd=folder)

    def create(self, folder):
        self.build(folder, 1)

    def update(self, folder):
        self.build(folder, 2)

    def read(self, folder, updated):
        version = 2 if updated else 1
        expect(run('dpkg-deb', '-f', 'a.deb', 'Version', cwd=folder).strip(), str(version))
        run('dpkg-deb', '-x', 'a.deb', 'out', cwd=folder)
        expect((folder / 'out/usr/share/a/file').read_bytes(), noise(version, SIZE))


class Restic(Program):
    name = 'restic'
    ask = 'restic', 'version'

    def restic(self, folder, *words):
        os.environ |= {'RESTIC_PASSWORD': 'secret', 'RESTIC_CACHE_DIR': str(self.local / 'cache')}
        return run('restic', '-q', '-r', folder / 'backup', *words, cwd=self.local)

    def create(self, folder):
        self.restic(folder, 'init')
        write(self.local / 'source/one', noise(1, SIZE))
        self.restic(folder, 'backup', 'source')

    def update(self, folder):
        write(self.local / 'source/two', noise(2, SIZE))
        self.restic(folder, 'backup', 'source')
        self.restic(folder, 'forget', '--keep-last', '1', '--prune')

    def read(self, folder, updated):
        self.restic(folder, 'check', '--read-data')
        self.restic(folder, 'restore', 'latest', '--target', 'restored')
        names = ['one', 'two'] if updated else ['one']
        expect(sorted(os.listdir(self.local / 'restored/source')), names)


class Borg(Program):
    name = 'borg'
    ask = 'borg', '--version'

    def borg(self, folder, *words):
        os.environ |= {'BORG_BASE_DIR': str(self.local / 'borg'), 'BORG_REPO': str(folder / 'backup')}
        return run('borg', *words, cwd=self.local)

    def create(self, folder):
        self.borg(folder, 'init', '-e', 'none')
        write(self.local / 'source/one', noise(1, SIZE))
        self.borg(folder, 'create', '::one', 'source')

    def update(self, folder):
        write(self.local / 'source/two', noise(2, SIZE))
        self.borg(folder, 'create', '::two', 'source')
        self.borg(folder, 'compact')

    def read(self, folder, updated):
        self.borg(folder, 'check', '--verify-data')
        expect(self.borg(folder, 'list', '--short').split(), ['one', 'two'] if updated else ['one'])


class Ffmpeg(Program):
    """With `faststart` it reads its output once more and moves the index to the front."""
    name = 'ffmpeg +faststart'
    ask = 'ffmpeg', '-version'

    def encode(self, folder, seconds):
        source = f'testsrc=duration={seconds}:size=320x240:rate=10'
        run('ffmpeg', '-v', 'error', '-y', '-f', 'lavfi', '-i', source, '-c:v', 'mpeg4',
            '-movflags', '+faststart', folder / 'a.mp4')

    def create(self, folder):
        self.encode(folder, 5)

    def update(self, folder):
        self.encode(folder, 7)

    def read(self, folder, updated):
        counted = run('ffprobe', '-v', 'error', '-count_frames', '-show_entries', 'stream=nb_read_frames',
                      '-of', 'csv=p=0', folder / 'a.mp4')
        expect(int(counted), 70 if updated else 50)
        head = (folder / 'a.mp4').read_bytes()
        expect(head.index(b'moov') < head.index(b'mdat'), True)


class Samtools(Program):
    name = 'samtools'
    ask = 'samtools', '--version'

    def sort(self, folder, reads):
        lines = [f'r{read}\t0\tchr1\t{1 + read * 7919 % 90_000}\t60\t10M\t*\t0\t0\tACGTACGTAC\tIIIIIIIIII' for read in range(reads)]
        write(self.local / 'reads.sam', '\n'.join(['@SQ\tSN:chr1\tLN:100000', *lines, '']).encode())
        run('samtools', 'sort', '-m', '1M', '-T', folder / 'part', '-o', folder / 'a.bam', self.local / 'reads.sam')
        run('samtools', 'index', folder / 'a.bam')

    def create(self, folder):
        self.sort(folder, 20_000)

    def update(self, folder):
        self.sort(folder, 30_000)

    def read(self, folder, updated):
        run('samtools', 'quickcheck', folder / 'a.bam')
        expect(int(run('samtools', 'view', '-c', folder / 'a.bam', 'chr1')), 30_000 if updated else 20_000)


class Gcc(Program):
    name = 'gcc and ar'
    ask = 'gcc', '-dumpfullversion'

    def build(self, folder, answer):
        write(folder / 'answer.c', f'int answer(void) {{ return {answer}; }}'.encode())
        write(folder / 'main.c', b'int answer(void); int main(void) { return answer(); }')
        run('gcc', '-g', '-c', 'answer.c', cwd=folder)
        run('ar', 'rcs', 'liba.a', 'answer.o', cwd=folder)
        run('gcc', '-g', 'main.c', 'liba.a', '-o', 'main', cwd=folder)

    def create(self, folder):
        self.build(folder, 42)

    def update(self, folder):
        self.build(folder, 43)

    def read(self, folder, updated):
        expect(os.waitstatus_to_exitcode(os.system(folder / 'main')), 43 if updated else 42)


class Pip(Program):
    """Installs wheels that were downloaded before."""
    name = 'pip install --target'
    ask = sys.executable, '-m', 'pip', '--version'

    def install(self, folder, version):
        options = '-q', '--no-deps', '--no-index', '--no-cache-dir', '--upgrade', '--disable-pip-version-check'
        wheels = os.environ['EGGS_PACKAGES']
        run(sys.executable, '-m', 'pip', 'install', *options, '-f', wheels, '--target', folder / 'site', f'pygments=={version}')

    def create(self, folder):
        self.install(folder, '2.18.0')

    def update(self, folder):
        self.install(folder, '2.19.2')

    def read(self, folder, updated):
        os.environ['PYTHONPATH'] = str(folder / 'site')
        found = run(sys.executable, '-c', 'import pygments; print(pygments.__version__)').strip()
        expect(found, '2.19.2' if updated else '2.18.0')


class Npm(Program):
    """Installs packages that were downloaded before."""
    name = 'npm install'
    ask = 'npm', '--version'

    def install(self, folder, archive):
        path = os.path.join(os.environ['EGGS_PACKAGES'], archive)
        run('npm', 'install', '--offline', '--no-audit', '--no-fund', '--cache', self.local / 'cache', path, cwd=folder)

    def create(self, folder):
        write(folder / 'package.json', b'{"name": "a", "version": "1.0.0"}')
        self.install(folder, 'lodash-4.17.20.tgz')

    def update(self, folder):
        self.install(folder, 'lodash-4.17.21.tgz')

    def read(self, folder, updated):
        found = run('node', '-p', 'require("lodash").VERSION', cwd=folder).strip()
        expect(found, '4.17.21' if updated else '4.17.20')


class Copies(Program):
    name = 'cp and dd'
    ask = 'cp', '--version'

    def create(self, folder):
        write(self.local / 'source', noise(1, SIZE))
        run('cp', '-a', self.local / 'source', folder / 'copy')
        run('mv', folder / 'copy', folder / 'file')

    def update(self, folder):
        write(self.local / 'source', noise(2, 5000))
        run('dd', f'if={self.local}/source', f'of={folder}/file', 'bs=1000', 'seek=1000', 'conv=notrunc', 'status=none')

    def read(self, folder, updated):
        wanted = bytearray(noise(1, SIZE))
        if updated:
            wanted[1_000_000:1_005_000] = noise(2, 5000)
        expect((folder / 'file').read_bytes(), bytes(wanted))
        shutil.copytree(folder, self.local / 'back')


class Fio(Program):
    """It allocates its file, closes it and opens it again. The update writes a second file."""
    name = 'fio --rw=write'
    ask = 'fio', '--version'

    def fio(self, folder, job, *options):
        run('fio', f'--name={job}', f'--directory={folder}', '--rw=write', '--size=8M', '--bs=64k', *options, cwd=self.local)

    def create(self, folder):
        self.fio(folder, 'one', '--buffer_pattern=0x01')

    def update(self, folder):
        self.fio(folder, 'two', '--buffer_pattern=0x02', '--end_fsync=1')

    def read(self, folder, updated):
        for job, byte in [('one', b'\1'), ('two', b'\2')][:1 + updated]:
            expect((folder / f'{job}.0.0').read_bytes(), byte * (8 << 20))


class Micromamba(Program):
    """Installs packages that were downloaded before. Each installation appends to a history."""
    name = 'micromamba install'
    ask = 'micromamba', '--version'
    needs_micromamba = True

    def micromamba(self, folder, verb, package):
        os.environ['CONDA_PKGS_DIRS'] = os.path.join(os.environ['EGGS_PACKAGES'], 'conda')
        run('micromamba', verb, '-y', '--offline', '-c', 'conda-forge', '-r', self.local, '-p', folder / 'env', package)

    def create(self, folder):
        self.micromamba(folder, 'create', 'zlib')

    def update(self, folder):
        self.micromamba(folder, 'install', 'bzip2')

    def read(self, folder, updated):
        history = (folder / 'env/conda-meta/history').read_text()
        expect(['zlib' in history, 'bzip2' in history], [True, updated])
        if updated:
            run(folder / 'env/bin/bzip2', '--help')
