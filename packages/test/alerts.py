"""Tests the alerts of Prometheus: alerts.py PROGRAMS [--short | NAME...]

1. promtool runs each rule on the made-up series of packages/monitoring/tests.yml.
2. Prometheus watches a real cluster, with shortened times in the rules. It must find each series that the rules need, and raise no alert.
3. Each case of alerts_cases.py breaks that cluster, and its alerts must fire and clear. `--short` runs only a few quick cases.
   A name chooses a case, or the cases of an alert.
4. Each query of the Grafana boards has to give an answer.

The test needs root. It has its own namespaces and keeps all files in memory, so it leaves nothing behind.
"""
import json
import os
import pathlib
import re
import subprocess
import sys
import time
import urllib.parse
import urllib.request

from alerts_cases import CASES, SHORT_CASES
from alerts_cluster import HTTP_PORT, MOUNT_HTTP_PORT, SERVERS, FaultyCluster, mount_tmpfs, run, wait_for
from alerts_rules import ALERTS, PARTS, RULES, list_needed_series, require_each_alert, run_rule_tests

# An alert has to fire for this long. With a shortened `for`, a passing state would raise it too.
FIRING_S = 10
# A recorded rate needs some scrapes before it has a value.
SERIES_WAIT_S = 30
SECONDS = {'s': 1, 'm': 60, 'h': 3600, 'd': 86400}
# Nothing of these has happened, so nothing is there to be shown.
WITHOUT_DATA = {'eggs_cache_', 'eggs_blocks_refusals_total', 'eggs_registry_finding_severity'}


def told(text):
    print(f'{time.strftime("%H:%M:%S")} {text}', flush=True)


def shortened(rules, pending=600, ranges=30):
    """The same rules with `for` and ranges that are so many times shorter. The collector is late after a minute."""
    def shorter(times):
        return lambda found: f'{found[1]}{max(1, int(found[2]) * SECONDS[found[3]] // times)}s'
    rules = re.sub(r'(for: )(\d+)([smhd])', shorter(pending), rules)
    rules = re.sub(r'(expr: time\(\) - .*?\) > )\d+( \* \d+)?', r'\g<1>60', rules)
    return re.sub(r'([\[:])(\d+)([smhd])(?=[\]:])', shorter(ranges), rules)


class Prometheus:
    """Prometheus with the configuration of the package."""

    address = '127.0.0.1:9090'

    def __init__(self, directory, token):
        rules = directory / 'rules.yml'
        rules.write_text(shortened(RULES))
        text = (PARTS / 'prometheus.yml').read_text().replace('_interval: 15s', '_interval: 1s')
        text = text.replace('/usr/share/eggsfs/monitoring/rules.yml', str(rules)).replace('10.0.0.9:7085', f'127.0.0.1:{MOUNT_HTTP_PORT}')
        for number in range(3):
            text = text.replace(f'10.0.0.{number + 1}:7080', f'127.0.0.1:{HTTP_PORT + number}')
        text = re.sub(r'( +)- url: .*', r'\g<0>\n\1  refresh_interval: 2s', text)
        text = re.sub(r'# (static_configs:|  - targets:|    labels:)', r'\1', text)
        # The dashboard of eggsrun has no TLS.
        text = re.sub(r' +tls_config: .*\n', '', text).replace('https', 'http').replace('/etc/prometheus', str(directory))
        (directory / 'eggsfs.token').write_text(token)
        config = directory / 'prometheus.yml'
        config.write_text(text)
        run('promtool', 'check', 'config', config)
        with open(directory / 'cluster/log/prometheus.log', 'wb') as log:
            subprocess.Popen([
                'prometheus', f'--config.file={config}', f'--storage.tsdb.path={directory / "series"}', f'--web.listen-address={self.address}',
            ], stderr=log)

    def ask(self, path, **parameters):
        url = f'http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}'
        with urllib.request.urlopen(url, timeout=30) as answer:
            return json.load(answer)['data']

    def firing(self):
        return {alert['labels']['alertname'] for alert in self.ask('alerts')['alerts'] if alert['state'] == 'firing'}

    def is_silent(self):
        """Returns true if all servers and the mount answer, and no alert fires or is pending."""
        up = self.ask('query', query='up == 1')['result']
        return len(up) == len(SERVERS) + 1 and not self.ask('alerts')['alerts']


def fires_and_clears(cluster, prometheus, name):
    alerts, broken = CASES[name]
    with broken(cluster):
        wait_for(f'{name} fires {sorted(alerts)}', lambda: alerts <= prometheus.firing(), FIRING_S)
        others = prometheus.firing() - alerts
    wait_for(f'silence after {name}', prometheus.is_silent, 3)
    told(f'{name}: fired and cleared {", ".join(sorted(alerts))}' + (f' (also {", ".join(sorted(others))})' if others else ''))


def rules_find_their_series(prometheus):
    """A rule with a wrong name of a metric or label is no error for Prometheus. It just never fires."""
    needed = list_needed_series()
    deadline = time.monotonic() + SERIES_WAIT_S
    while missing := [selector for selector in needed if not prometheus.ask('query', query=selector)['result']]:
        if time.monotonic() > deadline:
            sys.exit(f'the rules need series that the cluster does not export: {", ".join(missing)}')
        time.sleep(1)
    told(f'found series for all {len(needed)} selectors of the rules')


def boards_have_answers(cluster, prometheus):
    # A counter with labels appears with the first request of its kind.
    (cluster.mounted / 'directory').mkdir()
    (cluster.mounted / 'directory/copy').write_bytes((cluster.mounted / 'file').read_bytes())
    run(sys.executable, PARTS / 'boards.py', cluster.directory / 'boards')
    panels = [panel for board in cluster.directory.glob('boards/*') for panel in json.loads(board.read_text())['panels']]
    queries = [target['expr'].replace('$cluster', 'eggsfs').replace('$__rate_interval', '5m') for panel in panels for target in panel['targets']]

    def is_answered(query):
        return prometheus.ask('query', query=query)['result'] or any(part in query for part in WITHOUT_DATA)
    for query in queries:
        wait_for(f'an answer to {query}', lambda query=query: is_answered(query))
    told(f'checked {len(queries)} queries of the boards')


def chosen_cases(names):
    require_each_alert('a case in alerts_cases.py', {alert for alerts, _ in CASES.values() for alert in alerts})
    if names == {'--short'}:
        names = SHORT_CASES
    if unknown := names - ALERTS - set(CASES):
        sys.exit(f'neither an alert nor a case: {", ".join(sorted(unknown))}; the cases are {", ".join(CASES)}')
    return [name for name, (alerts, _) in CASES.items() if not names or names & {name, *alerts}]


def enter_namespaces():
    """Starts this program again in new namespaces. The kernel ends all their processes when it ends, or when its parent does."""
    if os.environ.pop('EGGS_ALERTS_INSIDE', None):
        run('ip', 'link', 'set', 'lo', 'up')
        return
    unshare = ['setpriv', '--pdeathsig=KILL', 'unshare', '--pid', '--net', '--mount-proc', '--kill-child']
    sys.exit(subprocess.call([*unshare, sys.executable, *sys.argv], env={**os.environ, 'EGGS_ALERTS_INSIDE': '1', 'no_proxy': '*'}))


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    cases = chosen_cases(set(sys.argv[2:]))
    enter_namespaces()
    run_rule_tests()
    told(f'all {len(ALERTS)} alerts pass their tests on made-up series')
    directory = pathlib.Path('/dev/shm')
    mount_tmpfs(directory, '4G')
    cluster = FaultyCluster(pathlib.Path(sys.argv[1]).resolve(), directory / 'cluster')
    prometheus = Prometheus(directory, cluster.cli('access', 'metrics-token', 'issue', 'prometheus'))
    try:
        wait_for('silence at the start', prometheus.is_silent, 3)
        told(f'Prometheus found {len(SERVERS)} servers and a mount')
        rules_find_their_series(prometheus)
        for name in cases:
            fires_and_clears(cluster, prometheus, name)
    except AssertionError:
        cluster.show()
        told(f'firing: {sorted(prometheus.firing())}')
        raise
    boards_have_answers(cluster, prometheus)


main()
