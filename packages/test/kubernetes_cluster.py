"""Does what docs/operate/kubernetes.md says, and takes pods and volumes away."""
import os
import uuid
from pathlib import Path

from hosts import told
from kubernetes_node import NEXT_IMAGE, create, expect_refusal, get, read_blocks, sh, wait_for, with_values

STEPS = read_blocks('docs/operate/kubernetes.md', 'sh')
# All pods have to share the one node.
ONE_NODE = with_values('failureDomainLabel=')
CHART = 'packages/helm/eggsfs-cluster'
PODS = 'pods -l app.kubernetes.io/instance=eggsfs'
FILES = {}  # the checksum of each file that the test has written


def install_cluster():
    """Leaves a cluster that `eggscli` reaches from the node."""
    # The servers have to run without any privilege.
    sh('kubectl label namespace default pod-security.kubernetes.io/enforce=restricted')
    add_volumes(6)
    sh(ONE_NODE + STEPS['Install'])
    sh('kubectl label namespace default pod-security.kubernetes.io/enforce-')
    os.environ['EGGS_REGISTRY'] = sh(STEPS['Connect clients'] + 'echo $EGGS_REGISTRY').strip()
    os.environ['EGGS_SECRET_FILE'] = str(Path('client').resolve())
    wait_until_healthy()
    sh(STEPS['Run commands'])
    told('the cluster of docs/operate/kubernetes.md is healthy')


def disturb_cluster():
    refuse_wrong_values()
    keep_pods_apart()
    evict_one_pod_at_a_time()
    delete_all_pods()
    replace_lost_volume()
    add_block_server()
    upgrade_while_writing()
    install_again()


def add_volumes(count):
    """Makes volumes as a provisioner of local disks would."""
    for _ in range(count):
        place = Path(f'disk-{uuid.uuid4()}').resolve()
        place.mkdir()
        node = {'matchExpressions': [{'key': 'kubernetes.io/hostname', 'operator': 'Exists'}]}
        create('PersistentVolume', place.name, {
            'capacity': {'storage': '100Gi'}, 'accessModes': ['ReadWriteOnce'], 'local': {'path': str(place)},
            'nodeAffinity': {'required': {'nodeSelectorTerms': [node]}}})


def wait_until_healthy():
    def is_healthy():
        for kind in get('statefulsets')['items']:
            assert kind['status'].get('readyReplicas') == kind['spec']['replicas'], kind['status']
        status = sh('eggscli --cluster-secret-file cluster meta status; eggscli status')
        assert 'health: ok' in status, status
        return True
    wait_for('a healthy cluster', is_healthy)


def write_file():
    name = f'/file{len(FILES)}'
    FILES[name] = sh(f'head -c 3000000 /dev/urandom >content; eggscli put content {name} >&2; sha256sum <content')


def check_files():
    """Writes one more file, and reads all."""
    write_file()
    for name, checksum in FILES.items():
        assert sh(f'eggscli cat {name} | sha256sum') == checksum, f'{name} has changed'


def refuse_wrong_values():
    expect_refusal(f'helm template {CHART}', 'set `image`')
    expect_refusal(f'helm template {CHART} --set image=$IMAGE,meta.replicas=5', 'replicas')


def keep_pods_apart():
    """With the default values, one node gets one pod of each kind. They never start, because they have no Secret."""
    add_volumes(6)
    sh(f'helm install apart {CHART} --set image=$IMAGE')

    def is_decided():
        pods = get('pods -l app.kubernetes.io/instance=apart')['items']
        placed = [pod['metadata']['labels']['app.kubernetes.io/component'] for pod in pods if 'nodeName' in pod['spec']]
        refused = [pod for pod in pods if 'anti-affinity' in str(pod['status'])]
        return len(placed) + len(refused) == 6 and sorted(placed)
    placed = wait_for('the scheduler', is_decided)
    assert placed == ['blocks', 'meta'], f'one node has got {placed}'
    sh('helm uninstall apart --wait; kubectl delete services,pvc -l app.kubernetes.io/instance=apart')
    told('two pods of a kind do not share a node')


def evict(pod):
    eviction = f'{{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {{"name": "{pod}"}}}}'
    return f"echo '{eviction}' | kubectl create --raw /api/v1/namespaces/default/pods/{pod}/eviction -f -"


def evict_one_pod_at_a_time():
    write_file()
    sh('kubectl cordon node1')  # so that the evicted pods stay away
    for kind in 'meta', 'blocks':
        wait_for('an eviction', lambda: sh(evict(f'eggsfs-{kind}-0')))
        expect_refusal(evict(f'eggsfs-{kind}-1'), 'disruption budget')
    wait_for('the end of two pods', lambda: len(get(f'{PODS} --field-selector status.phase=Running')['items']) == 4)
    check_files()
    sh('kubectl uncordon node1')
    wait_until_healthy()
    told('the budgets let one pod of each kind go, and the others read and write')


def delete_all_pods():
    def find_addresses():
        return {pod['status']['podIP'] for pod in get(PODS)['items']}
    before = find_addresses()
    sh(f'kubectl delete {PODS}')
    wait_until_healthy()
    assert not before & find_addresses(), 'a pod has kept its address, so this step shows nothing'
    check_files()
    told('all pods are back with other addresses, and with all files')


def replace_lost_volume():
    add_volumes(1)
    sh(STEPS['Replace a lost volume'])
    wait_for('the successor of shard1', lambda: 'shard1000001' in sh('eggscli --cluster-secret-file cluster meta status'))
    wait_until_healthy()
    check_files()
    told('a metadata pod is rebuilt on an empty volume')


def add_block_server():
    add_volumes(1)
    sh(STEPS['Add a block server'])
    wait_for('the new disk', lambda: 'blocks3' in sh('eggscli disk list'))
    wait_until_healthy()
    told('a fourth block server has joined')


def upgrade_while_writing():
    sh(f'IMAGE={NEXT_IMAGE}\n' + STEPS['Upgrade'].splitlines()[0])
    while any(pod['spec']['containers'][0]['image'] != NEXT_IMAGE for pod in get(PODS)['items']):
        write_file()
        assert len(FILES) < 300, 'the upgrade does not end'
        sh('kubectl rollout status statefulsets --timeout 3s || true')
    sh(STEPS['Upgrade'].split('\n', 1)[1])
    wait_until_healthy()
    check_files()
    told('an upgrade has replaced each pod, and no write has failed')


def install_again():
    sh(STEPS['Remove'])
    wait_for('the end of all pods', lambda: not get(PODS)['items'])
    sh(ONE_NODE + f'helm install eggsfs {CHART} --set image=$IMAGE,blocks.replicas=4')
    wait_until_healthy()
    check_files()
    told('a new release finds the files at the same addresses')
