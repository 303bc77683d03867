"""A Kubernetes node on this machine, in namespaces of its own, and what the tests of both charts need to drive it."""
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from hosts import HERE, told

ROOT = HERE.parents[1]
SECONDS_MAX = 600  # to wait for anything
# Two names of our image: a change from one to the other is an upgrade.
IMAGE, NEXT_IMAGE = 'localhost/eggsfs:old', 'localhost/eggsfs:new'
# What kubelet and kube-proxy change for the whole machine, if they can.
SETTINGS = ('kernel/panic', 'kernel/panic_on_oops', 'vm/overcommit_memory', 'vm/panic_on_oom', 'kernel/keys/root_maxkeys',
            'kernel/keys/root_maxbytes', 'kernel/hostname', 'net/ipv4/ip_forward', 'net/netfilter/nf_conntrack_max')


def test(body):
    """Gives a test a node that has our image: TEST.py IMAGE PROGRAMS TOOLS, with an OCI archive and two directories."""
    image, programs, tools = (Path(word).resolve() for word in sys.argv[1:])
    enter()
    place = Path(os.environ['EGGS_NODE'])
    os.chdir(place)
    for name in [name for name in os.environ if name.startswith(('EGGS_', 'HELM_', 'XDG_')) or name.lower().endswith('_proxy')]:
        del os.environ[name]
    path = f'{programs}:{tools}/bin:{tools}/debian/usr/bin:{os.environ["PATH"]}:/usr/sbin:/sbin'
    os.environ.update(PATH=path, HOME=str(place), KUBECONFIG=str(place / 'kubeconfig'), IMAGE=IMAGE)
    (place / 'packages').symlink_to(ROOT / 'packages')  # as the pages name the charts
    try:
        start_node(place, tools, image)
        body()
    except (AssertionError, subprocess.SubprocessError) as error:
        tell_state()
        sys.exit(f'{Path(sys.argv[0]).name}: {str(error)[-3000:]}')


def enter():
    """Runs this program again, in namespaces which take every process, mount and address with them when it ends."""
    if os.environ.get('EGGS_NODE'):
        return
    if os.geteuid() != 0:
        sys.exit('kubernetes_node.py: only root can start a node')
    unshare = ['setpriv', '--pdeathsig=KILL', 'unshare', '--net', '--mount', '--pid', '--uts', '--ipc', '--fork', '--kill-child', '--mount-proc']
    # The first process of a namespace has to bury orphans, which a waiting shell does.
    first = ['bash', '-c', '"$@"; exit', 'bash']
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # through `finally`
    before = read_settings()
    with tempfile.TemporaryDirectory(prefix='eggs-node-') as place:
        inner = subprocess.Popen([*unshare, *first, sys.executable, *sys.argv], env=dict(os.environ, EGGS_NODE=place))
        try:
            code = inner.wait()
        except KeyboardInterrupt:
            code = 130
        finally:
            end_namespaces(inner)
    if (after := read_settings()) != before:
        sys.exit(f'the node has changed settings of this machine from {before} to {after}')
    sys.exit(code)


def end_namespaces(unshare):
    """Kills the first process. Its parent ends when all others have ended, so none writes to the directory afterwards."""
    if unshare.poll() is None:
        for child in Path(f'/proc/{unshare.pid}/task/{unshare.pid}/children').read_text().split():
            os.kill(int(child), signal.SIGKILL)
    unshare.wait()


def read_settings():
    return {name: file.read_text() for name in SETTINGS if (file := Path('/proc/sys', name)).exists()}


def start_node(place, tools, image):
    node = subprocess.Popen([HERE / 'kubernetes-node.sh', place, tools / 'debian/usr/lib/cni'], stdin=subprocess.DEVNULL)
    ready = 'kubectl wait --for=condition=Ready node/node1 && kubectl get serviceaccount default'
    wait_for('the node', lambda: node.poll() is not None or sh(ready))
    assert node.poll() is None, 'kubernetes-node.sh has failed'
    sh(f'ctr -n k8s.io images import --base-name localhost/eggsfs {image}')
    loaded = sh("ctr -n k8s.io images list --quiet | grep '^localhost/eggsfs:'").strip()
    sh(f'ctr -n k8s.io images tag {loaded} {IMAGE} {NEXT_IMAGE}')
    told('a node is ready')


def tell_state():
    """Prints what explains a failure: pods, warnings, and the last lines of the logs."""
    subprocess.run(['timeout', '60', 'bash', '-c', '''
        tail -n 5 *.log | cut -c1-300
        tail -n 15 /var/log/pods/*/*/*.log | cut -c1-300
        kubectl get events -A --field-selector type=Warning --sort-by .lastTimestamp | tail -n 20
        kubectl get pods -A -o wide'''], check=False)


def sh(text, input=''):
    """Runs a text by a shell, and returns what it printed."""
    done = subprocess.run(['bash', '-euo', 'pipefail', '-c', text], input=input, capture_output=True, text=True, timeout=SECONDS_MAX)
    assert done.returncode == 0, f'{text}\nended with {done.returncode}:\n{done.stdout}{done.stderr}'
    return done.stdout


def expect_refusal(text, sentence):
    """Runs a text that has to fail, and to print the sentence."""
    said = sh(f'if ({text}) 2>&1; then echo "this should have failed"; exit 1; fi')
    assert sentence in said, f'{text}\nshould have said "{sentence}":\n{said}'


def wait_for(what, condition):
    """Returns what the condition answers as soon as it is true. A command that fails counts as not yet."""
    end, failure = time.monotonic() + SECONDS_MAX, ''
    while time.monotonic() < end:
        try:
            if answer := condition():
                return answer
        except AssertionError as error:
            failure = error
        time.sleep(1)
    raise AssertionError(f'waited {SECONDS_MAX} s in vain for {what}\n{failure}')


def get(what):
    return json.loads(sh(f'kubectl get -o json {what}'))


def create(kind, name, spec):
    sh('kubectl create -f -', json.dumps({'apiVersion': 'v1', 'kind': kind, 'metadata': {'name': name}, 'spec': spec}))


def read_blocks(page, language):
    """The code blocks of a page in that language, by heading."""
    sections = (section.split('\n', 1) for section in (ROOT / page).read_text().split('\n## ')[1:])
    return {heading: ''.join(re.findall(f'```{language}\n(.*?)```', text, flags=re.DOTALL)) for heading, text in sections}


def with_values(values):
    """The start of a script whose `helm install` also sets these values."""
    return f'helm() {{ if [ "$1" = install ]; then set -- "$@" --set {values}; fi; command helm "$@"; }}\n'
