"""One tool under one policy after the other."""
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import packages
import table

STEP_SECONDS_MAX = 300
# What the kernel says, among many other words of a tool.
REASONS = re.compile('|'.join(re.escape(os.strerror(code)) for code in range(1, 133)))
DEBIAN_PYTHON = Path('/usr/bin/python3')


class Trial:
    def __init__(self, name, python, local):
        from tools import TOOLS
        self.name, self.local = name, local
        tool = TOOLS[name]
        self.python = DEBIAN_PYTHON if tool.debian_python else packages.CONDA_PYTHON if tool.conda_python else python

    def row(self, folders):
        """The cells of the table: the version, and the outcome in each folder."""
        version = self.step('version', self.local, self.local)
        return [version, *(table.cell(self.failures(folder)) for folder in folders)]

    def failures(self, mount):
        """Why steps have failed. Nothing is left on the mount."""
        word = re.sub(r'\W+', '-', self.name)
        folder, local = mount / f'applications-{word}', self.local / word
        folder.mkdir()
        local.mkdir()
        try:
            created = self.step('create', folder, local)
            if created != 'yes':
                return {'create': created}
            updated = self.step('update', folder, local)
            read = self.step('read', folder, local, *(['updated'] if updated == 'yes' else []))
            return {step: answer for step, answer in (('update', updated), ('read', read)) if answer != 'yes'}
        finally:
            shutil.rmtree(folder, ignore_errors=True)
            shutil.rmtree(local)

    def step(self, step, folder, local, *more):
        """"yes", the version, or the reason for a failure in a few words."""
        script = Path(__file__).with_name('step.py')
        command = [self.python, script, self.name, step, folder, local, *more]
        environment = os.environ | {'EGGS_PACKAGES': str(packages.DOWNLOADS), 'HOME': str(self.local)}
        child = subprocess.Popen(command, env=environment, text=True, errors='replace', start_new_session=True,
                                 stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        try:
            output, errors = child.communicate(timeout=STEP_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            os.killpg(child.pid, signal.SIGKILL)
            child.communicate()
            return f'no end within {STEP_SECONDS_MAX} s'
        if child.returncode:
            print(f'--- {self.name}, {step}, {folder}\n{errors}', file=sys.stderr)
            return reason(errors) or f'ended with {child.returncode}'
        return output.strip() if step == 'version' else 'yes'


def reason(errors):
    """The last error of the kernel that a tool names, or its last line."""
    known = REASONS.findall(errors)
    lines = [line for line in errors.splitlines() if line.strip()]
    last = re.sub(r'/\S+', '…', lines[-1]) if lines else ''
    return (known[-1] if known else last[:70]).replace('|', '/')
