"""The faults. Each function causes one, ends it, and returns what it has hit. No fault may fail a call of a client.

A restart would hide a leak. So no fault ends a process of the first server or of the first client.
"""
import contextlib
import json
import os
import re
import time

from deployment import retry
from hosts import run


def draw_unit(site, dice, hosts):
    return dice.choice([(host, unit) for host in hosts for unit in site.list_units(host)])


def kill_process(site, dice):
    host, unit = draw_unit(site, dice, site.servers[1:])
    host.sh(f'systemctl kill -s KILL {unit}')
    return unit


def pause_process(site, dice):
    host, unit = draw_unit(site, dice, site.servers)
    host.sh(f'systemctl kill -s STOP {unit}; sleep {dice.randint(2, 40)}; systemctl kill -s CONT {unit}')
    return unit


def crash_host(site, dice):
    """After a minute, the collectors begin to rebuild its disks."""
    host = dice.choice(site.servers[1:])
    host.kill()
    time.sleep(dice.randint(20, 120))
    site.boot(host)
    return host.name


@contextlib.contextmanager
def dropped_packets(host, condition, hooks=('input', 'output')):
    nft = 'nsenter', '-t', host.pid, '-n', 'nft'
    for hook in hooks:
        side = 'iifname' if hook == 'input' else 'oifname'
        run(*nft, f'table inet fault {{ chain {hook} {{ type filter hook {hook} priority 0; {side} eth0 {condition} drop; }}; }}')
    try:
        yield
    finally:
        run(*nft, 'delete table inet fault')


def drop_packets(host, condition, seconds):
    with dropped_packets(host, condition):
        time.sleep(seconds)
    return host.name


def wait_until_named(site, code, culprit):
    """The culprit has to come before any other address or process in the finding."""
    def check():
        findings = json.loads(site.operate('eggscli status --json || true'))['health']['findings']
        named = [re.search(r'10\.0\.0\.\d+|(?<=of )blocks\d', it['what']) for it in findings if it['code'] == code]
        assert named and named[0][0] == culprit, f'health does not name {culprit} under {code}: {findings}'
    retry(check, seconds=180)


def slow_down_link(site, dice):
    host = dice.choice(site.servers[3:])
    ends = ((), f'to-{host.name}'), (('nsenter', '-t', host.pid, '-n'), 'eth0')
    for inside, device in ends:
        run(*inside, 'tc', 'qdisc', 'add', 'dev', device, *'root tbf rate 10mbit burst 128k latency 50ms'.split())
    try:
        wait_until_named(site, 'LINK_SLOW', host.address)
    finally:
        for inside, device in ends:
            run(*inside, 'tc', 'qdisc', 'del', 'dev', device, 'root')
    return host.name


def cut_one_direction(site, dice):
    """The packets of a client do not reach a server with metadata."""
    host, client = dice.choice(site.servers[1:3]), dice.choice(site.clients)
    with dropped_packets(host, f'ip saddr {client.address}', ['input']):
        wait_until_named(site, 'PATH_CUT', host.address)
    return f'{client.name} to {host.name}'


def lose_large_packets(site, dice):
    host = dice.choice(site.servers[1:])
    with dropped_packets(host, 'meta length > 1400', ['input']):
        wait_until_named(site, 'PATH_LOSES_LARGE_PACKETS', host.address)
    return host.name


def check_one_disk_serves(site, server):
    disks = [disk for disk in site.ask('disk list') if disk['node'] == server]
    assert [disk['state'] for disk in disks].count('active') == 1, f'{server} does not serve its sound disk alone: {disks}'


def freeze_disk(site, dice):
    """The server is restarted meanwhile, unless it is the first."""
    host = dice.choice(site.servers)
    disk = dice.choice(site.list_disks(host))
    run('fsfreeze', '--freeze', disk)
    try:
        number = site.servers.index(host)
        wait_until_named(site, 'DISK_STALLS', f'blocks{number}')
        if number > 0:
            host.sh(f'systemctl restart eggsblocks@{number}')
            retry(lambda: check_one_disk_serves(site, f'blocks{number}'), seconds=180)
    finally:
        run('fsfreeze', '--unfreeze', disk)
    return f'{disk.name} of {host.name}'


def cut_off_host(site, dice):
    """The first server is also a client, whose calls would fail."""
    return drop_packets(dice.choice(site.servers[1:]), '', dice.randint(5, 60))


def lose_packets(site, dice):
    return drop_packets(dice.choice(site.servers + site.clients), 'numgen random mod 100 < 3', 30)


def flip_bits(site, dice):
    """Unless the scrub finds this damage, it adds up until the oldest files are lost."""
    host, damaged = dice.choice(site.servers), 0
    for block in dice.choice(site.list_disks(host)).glob('blocks/*/*'):
        with contextlib.suppress(FileNotFoundError), block.open('r+b') as file:  # the collector may erase it
            if dice.random() < 0.3:
                os.pwrite(file.fileno(), bytes([file.read(1)[0] ^ 1]), 0)
                damaged += 1
    return f'{damaged} blocks of {host.name}'


def restart_servers(site, dice):
    host = dice.choice(site.servers[1:])
    host.sh('eggsfs-restart')
    return host.name


def restart_mount(site, _dice):
    site.clients[1].sh("systemctl restart 'eggsfuse-*'")
    return site.clients[1].name


def replace_authority(site, _dice):
    """The certificates of processes last 30 days, so this has to end them."""
    site.operate('eggscli access authority replace')
    retry(lambda: site.operate('eggscli access authority finish'), seconds=180)
    return 'all certificates'


NEMESES = (kill_process, pause_process, crash_host, cut_off_host, lose_packets, slow_down_link, cut_one_direction, lose_large_packets,
           freeze_disk, flip_bits, restart_servers, restart_mount, replace_authority)
