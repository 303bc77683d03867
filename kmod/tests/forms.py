#!/usr/bin/env python3
# SPDX-License-Identifier: GPL-2.0-only
"""Tools of forms.sh. Usage: forms.py FUNCTION ARGUMENT..."""
import collections
import json
import mmap
import os
import re
import sys
import urllib.request


def fetch(url):
    with urllib.request.urlopen(url, timeout=20) as reply:
        return reply.read().decode()


def count_requests(dashboard, kind):
    """Prints how many requests of a kind the servers of the cluster with this URL of a dashboard got."""
    total = 0
    for target in json.loads(fetch(f'{dashboard}/api/v1/targets')):
        if target['labels']['program'] not in ('eggsblocks', 'eggsshard'):
            continue
        try:
            metrics = fetch(f'http://{target["targets"][0]}/metrics')
        except OSError:
            continue  # the test has killed it
        total += sum(map(int, re.findall(rf'_requests_total{{kind="{kind}"}} (\d+)', metrics)))
    print(total)


def describe():
    """Prints the form of each extent in the output of `eggscli stat --json`."""
    for extent in json.load(sys.stdin)['extents']:
        stored = [block for block in extent['blocks'] if block['state'] == 'stored']
        hosts = collections.Counter(block['failure_domain'] for block in stored)
        data = extent['blocks'][:int(extent['scheme'].split('+')[0])]
        print(f'{extent["scheme"]}: {len(stored)} blocks on {len(hosts)} hosts,',
              f'data on {len({block["disk_id"] for block in data})}')


def locate(index):
    """Prints the name and the process of a block of the first extent, from the same output."""
    block = json.load(sys.stdin)['extents'][0]['blocks'][int(index)]
    print(block['block'], block['node'])


def read_in_pieces(file):
    return b''.join(iter(lambda: file.read(4096), b''))


def read_end_first(file):
    os.pread(file.fileno(), 8, os.fstat(file.fileno()).st_size - 8)
    return file.read()


def read_mapped(file):
    return mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)[:]


def read_files(*paths):
    """Compares files with those of the same size in /mnt/work, and reads them in various ways."""
    ways = (read_in_pieces, read_end_first, read_mapped, lambda file: file.read())
    for number, path in enumerate(paths):
        with open(path, 'rb', buffering=0) as file:
            found = ways[number % len(ways)](file)
        with open(f'/mnt/work/bytes.{os.path.getsize(path)}', 'rb') as file:
            assert found == file.read(), path


TOOLS = {tool.__name__: tool for tool in (count_requests, describe, locate, read_files)}
TOOLS[sys.argv[1]](*sys.argv[2:])
