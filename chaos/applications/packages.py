"""Installs the tools: those of Debian by scripts/deps.sh, all others into a cache folder."""
import os
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
CACHE = Path(os.environ.get('EGGS_APPLICATIONS', Path.home() / '.cache/eggsfs/applications'))
DOWNLOADS = CACHE / 'packages'
# What `pip install` and `npm install` install on the mount.
WHEELS = 'pygments==2.18.0', 'pygments==2.19.2'
ARCHIVES = 'lodash@4.17.20', 'lodash@4.17.21'
CONDA_PACKAGES = 'zlib', 'bzip2'
# Lightning needs a newer torch than Debian's. The package index has only builds for CUDA, of several GB.
CONDA_LIBRARIES = 'python=3.12', 'pip', 'lightning=2.6.6', 'pytorch-cpu'
CONDA_PYTHON = CACHE / 'conda/bin/python'


def install():
    """Returns the Python interpreter that finds the libraries."""
    subprocess.run([HERE.parents[1] / 'scripts/deps.sh', 'applications'], check=True)
    python = CACHE / 'venv/bin/python'
    if not python.exists():
        subprocess.run([sys.executable, '-m', 'venv', CACHE / 'venv'], check=True)
    pip = [python, '-m', 'pip', '-q', '--disable-pip-version-check']
    subprocess.run([*pip, 'install', '-r', HERE / 'requirements.txt'], check=True)
    DOWNLOADS.mkdir(parents=True, exist_ok=True)
    for wheel in WHEELS:
        if not list(DOWNLOADS.glob(wheel.replace('==', '-') + '-*')):
            subprocess.run([*pip, 'download', '--no-deps', '-d', DOWNLOADS, wheel], check=True)
    for archive in ARCHIVES:
        if not (DOWNLOADS / f'{archive.replace("@", "-")}.tgz').exists():
            subprocess.run(['npm', 'pack', '--silent', archive], cwd=DOWNLOADS, check=True, stdout=subprocess.DEVNULL)
    if shutil.which('micromamba'):
        install_from_conda_forge()
    return python


def install_from_conda_forge():
    create = 'micromamba', 'create', '-q', '-y', '-c', 'conda-forge', '-p'
    if not CONDA_PYTHON.exists():
        subprocess.run([*create, CACHE / 'conda', *CONDA_LIBRARIES], check=True)
    subprocess.run([CONDA_PYTHON, '-m', 'pip', '-q', 'install', 'tensorboard==2.22.0', 'safetensors==0.8.0'], check=True)
    if not (CACHE / 'conda-downloads').exists():
        environment = os.environ | {'CONDA_PKGS_DIRS': str(DOWNLOADS / 'conda')}
        subprocess.run([*create, CACHE / 'conda-downloads', *CONDA_PACKAGES], env=environment, check=True)
