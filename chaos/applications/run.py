#!/usr/bin/env python3
"""Runs the tools of the field on the mount and writes docs/use/applications.md.

Each tool creates files, appends to them or updates them, and reads them back, under the policies `edit append` and
`edit on`. Fails if anything that worked according to the table does not work any more.
"""
import argparse
import contextlib
import shutil
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / 'scripts'))

import packages
import table
from local_cluster import LocalCluster
from trial import Trial
from tools import TOOLS

TABLE = Path(__file__).resolve().parents[2] / 'docs/use/applications.md'


def tool_names(text):
    names = text.split(',')
    for name in names:
        if name not in TOOLS:
            raise argparse.ArgumentTypeError(f"there is no '{name}'; choose from {', '.join(TOOLS)}")
    return names


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--tools', type=tool_names, default=list(TOOLS),
                        help='some of them, separated by commas')
    parser.add_argument('--mount', type=Path, help='has the folders `append` and `on`, with those policies; without it a cluster is started')
    parser.add_argument('--programs', type=Path, help='folder with eggsrun and the other programs')
    parser.add_argument('--python', type=Path, help='an interpreter that finds the libraries; nothing is installed then')
    parser.add_argument('--check', action='store_true', help='compare with the table and leave it as it is')
    return parser.parse_args()


@contextlib.contextmanager
def make_folders(options):
    """A folder on the mount for each policy."""
    if options.mount:
        yield [options.mount / policy for policy in table.POLICIES]
        return
    with LocalCluster(options.programs) as cluster:
        for policy in table.POLICIES:
            cluster.cli('mkdir', f'/{policy}')
            cluster.cli('policy', 'set', f'/{policy}', 'edit', policy)
        yield [cluster.mount / policy for policy in table.POLICIES]


def main():
    options = arguments()
    python = options.python or packages.install()
    with make_folders(options) as folders, tempfile.TemporaryDirectory(prefix='eggs-applications-') as local:
        rows = {}
        for name in options.tools:
            if TOOLS[name].needs_micromamba and not shutil.which('micromamba'):
                print(f'skipped: {name} needs micromamba')
                continue
            trial = Trial(name, python, Path(local))
            rows[name] = trial.row(folders)
            print(' | '.join([name, *rows[name]]), flush=True)
    known = table.read(TABLE)
    worse = list(table.worse(known, rows))
    for line in worse:
        print('worse than before:', line, file=sys.stderr)
    if not options.check and not worse:
        table.write(TABLE, known | rows)
    sys.exit(1 if worse else 0)


if __name__ == '__main__':
    main()
