"""Makes random system calls on mounts of one cluster and checks them against a model.

A failure prints the shortest sequence of calls that still fails.
"""
import argparse
import sys
import tempfile
import uuid
from pathlib import Path

import calls
import search
from one_host import OneHost
from two_hosts import TwoHosts


class Places:
    """One new directory, as each mount shows it, and one on a local disk."""

    def __init__(self, options, scratch):
        name = f'model-{uuid.uuid4().hex}'
        self.edits = options.edits
        self.first, self.observer = options.mount / name, options.observer / name
        self.second = options.second and options.second / name
        self.local = scratch / name
        for root in self.first, self.local:
            (root / calls.DIRECTORY).mkdir(parents=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--mount', type=Path, required=True, help='the mount that is tested')
    parser.add_argument('--observer', type=Path, required=True, help='a mount that only reads')
    parser.add_argument('--second', type=Path, help='a second writer')
    parser.add_argument('--edits', action='store_true', help='the policy `edit` is `on` there')
    parser.add_argument('--first-seed', type=int, default=0)
    parser.add_argument('--seeds', type=int, default=100, help='sequences of calls')
    parser.add_argument('--failures', type=int, default=1, help='stop after this many')
    options = parser.parse_args()
    model, failures = TwoHosts if options.second else OneHost, 0
    with tempfile.TemporaryDirectory(prefix='eggs-model-') as scratch:
        def begin():
            return model(Places(options, Path(scratch)))
        for seed in range(options.first_seed, options.first_seed + options.seeds):
            steps = search.draw(model, seed)
            if failure := search.run(begin, steps):
                steps, reason = search.shorten(begin, steps, failure)
                print(f'seed {seed}: {search.as_text(steps)}\n  {reason}', flush=True)
                failures += 1
                if failures == options.failures:
                    break
    print(f'{failures} of {seed + 1 - options.first_seed} sequences failed')
    return 1 if failures else 0


if __name__ == '__main__':
    sys.exit(main())
