"""Does what docs/use/kubernetes.md says, and checks what pods see of their volumes."""
import json
from concurrent.futures import ThreadPoolExecutor

from hosts import told
from kubernetes_node import NEXT_IMAGE, expect_refusal, get, read_blocks, sh, wait_for, with_values
from kubernetes_volumes import (MIB, call_controller, find_daemons, find_driver_pods, find_mounts, make_static_volume, make_volume,
                                provision, start_pod)

PAGE = 'docs/use/kubernetes.md'
STEPS = read_blocks(PAGE, 'sh')
CHART = 'packages/helm/eggsfs-csi'
CACHE = '/var/lib/kubelet/eggsfs-cache'
# Holds one file open until /tmp/stop appears, and notes the checksum of what it has written.
WRITER = '''
write() { until [ -e /tmp/stop ]; do head -c 65536 /dev/urandom; echo >>/tmp/blocks; sleep 0.1; done; }
(if write | tee /data/long | sha256sum >/tmp/checksum; then echo ok; else echo failed; fi >/tmp/outcome) </dev/null >/dev/null 2>/tmp/errors &
'''


def use_driver():
    accept_sidecars()
    follow_five_commands()
    narrow_node_secret()
    shared = make_volume('shared', 1024 * MIB)
    first = share_volume(shared)
    fill_and_expand()
    ignore_fs_group()
    mount_read_only()
    copy_volume(shared, first)
    replace_pods_under_writer(shared, first)
    remove_driver()


def accept_sidecars():
    """The sidecars cannot run here, but the API server can judge their objects."""
    render = f"helm template eggsfs {CHART} -n kube-system --set image=$IMAGE --set 'registry={{a:1}}'"
    expect_refusal(render, 'set `sidecars.registry`')
    render += ' --set sidecars.registry=localhost'
    assert 'snapshotter' not in sh(render), 'the snapshotter would fail without its API'
    assert 'kind: VolumeSnapshotClass' in sh(f'{render} --api-versions snapshot.storage.k8s.io/v1')
    sh(f'{render} --api-versions snapshot.storage.k8s.io/v1 -s templates/rbac.yaml -s templates/controller.yaml'
       ' | kubectl create -n kube-system --dry-run=server --validate=strict -f -')
    told('the API server accepts the objects of the sidecars')


def follow_five_commands():
    commands = STEPS['Five commands']
    assert len(commands.replace('\\\n', '').splitlines()) == 5, f'{PAGE} promises five commands'
    with ThreadPoolExecutor() as pool:
        typed = pool.submit(sh, 'SIDECARS=localhost\n' + with_values(f'sidecars.enabled=false,nodes.cache.directory={CACHE}') + commands)
        wait_for('the claim of the example', lambda: typed.done() or get('pvc example'))
        if not typed.done():
            provision('example', 1024 * MIB)
        typed.result()
    assert [driver['name'] for driver in get('csinode node1')['spec']['drivers']] == ['eggsfs.csi'], 'kubelet does not know the driver'
    size = sh('kubectl exec example -- df -k /data').split()[-5]
    assert int(size) == 1024 * 1024, f'df shows {size} KiB, not the size of the claim'
    sh('kubectl label pod example user=yes')

    def find_capacities():
        pods = json.loads(sh('kubectl get --raw /api/v1/nodes/node1/proxy/stats/summary'))['pods']
        return [volume['capacityBytes'] for pod in pods for volume in pod.get('volume', []) if volume.get('pvcRef', {}).get('name') == 'example']
    assert wait_for("kubelet's statistics", find_capacities) == [1024 * MIB]
    told(f'the five commands of {PAGE} give a pod a volume')


def narrow_node_secret():
    """All later volumes are mounted with the narrow secret."""
    before = find_driver_pods('mounts')
    sh(STEPS['Keep other files from the nodes'])
    wait_for_successors('mounts', before)
    told('the nodes can read only the credentials of volumes')


def wait_for_successors(role, before):
    def is_replaced():
        pods = find_driver_pods(role)
        is_new = len(pods) == 1 and pods[0]['metadata']['uid'] not in [pod['metadata']['uid'] for pod in before]
        return is_new and any(state['ready'] for state in pods[0]['status'].get('containerStatuses', []))
    wait_for(f'a new pod "{role}"', is_replaced)


def share_volume(volume):
    first, second = start_pod('first', 'shared'), start_pod('second', 'shared', runAsUser=1000)
    checksum = first('head -c 20000000 /dev/urandom | tee /data/file | sha256sum')
    assert second('sha256sum </data/file') == checksum, 'the second pod reads something else'
    assert sh(f'eggscli cat /kubernetes/volumes/{volume}/file | sha256sum') == checksum, 'the cluster has something else'
    second('echo answer >/data/answer')
    assert first('cat /data/answer') == 'answer\n'
    told('two pods share a volume')

    other = make_volume('other', 100 * MIB)
    third = start_pod('third', 'other')
    assert third('touch /data/own; find /data /data/.. -maxdepth 2 -name file -o -name own | sort').split() == ['/data/../data/own', '/data/own']
    # Even the credential behind its mount opens only its own volume.
    sh(f'umask 077; eggscli cat /kubernetes/credentials/{other} >third.secret')
    assert sh('eggscli --secret-file third.secret ls /').split() == ['own']
    for path in f'/../{volume}/file', f'/kubernetes/volumes/{volume}/file':
        expect_refusal(f'eggscli --secret-file third.secret cat {path}', 'no such file')
    told('a third pod cannot reach it')

    for pod in first, third:
        pod('head -c 300000 /dev/urandom >/data/sample; cksum /data/sample; rm /data/sample')
    wait_for('both samples in the cache', lambda: len(sh(f'find {CACHE} -size +300000c -size -301000c').split()) == 2)
    told('the volumes of the node share a cache')
    return first


def fill_and_expand():
    volume = make_volume('small', 8 * MIB)
    pod = start_pod('filler', 'small')
    write = 'dd if=/dev/zero of=$(mktemp -u -p /data) bs=1M count=1 conv=fsync status=none'
    said = wait_for('a full volume', lambda: pod(f'{write} 2>&1 || true'))
    assert 'Disk quota exceeded' in said, said
    assert len(pod('find /data -size 1024k').split()) >= 7, 'the volume was full too early'
    told('a full volume gives EDQUOT')
    grown = call_controller('ControllerExpandVolume', volume_id=volume, capacity_range={'required_bytes': 200 * MIB})
    assert grown == {'capacityBytes': str(200 * MIB)}, grown
    wait_for('room', lambda: pod(f'{write}; df -B1 --output=size /data').split()[-1] == str(200 * MIB))
    told('the volume grows under its running pod')


def ignore_fs_group():
    volume = make_volume('owned', 100 * MIB, 'ReadWriteOnce')
    describe = 'stat -c "%a %u %g" /data /data/private'
    before = start_pod('owner', 'owned')(f'umask 077; echo secret >/data/private; {describe}')
    after = start_pod('grouped', 'owned', fsGroup=4321)(describe)
    assert before == after, f'fsGroup has changed {volume} from {before} to {after}'
    told('fsGroup changes no file')


def mount_read_only():
    sh('eggscli mkdir /datasets; echo prices >content; eggscli put content /datasets/prices')
    sh(STEPS['Use an existing directory'])
    sh('kubectl create -f -', read_blocks(PAGE, 'yaml')['Use an existing directory'])
    # This identity may write, so only the access mode can forbid it. kubelet passes `readonly: false`, and the volume's first mode.
    sh('eggscli --cluster-secret-file cluster access identity issue writer --root /datasets --valid-for 1d writer.secret')
    sh('kubectl create secret generic writer --from-file credential=writer.secret')
    make_static_volume('reading', ['ReadOnlyMany'], 'writer')
    make_static_volume('reading-first', ['ReadOnlyMany', 'ReadWriteMany'], 'writer')
    make_static_volume('writing-first', ['ReadWriteMany', 'ReadOnlyMany'], 'writer')
    for claim, outcome in {'datasets': 'Read-only', 'reading': 'Read-only', 'reading-first': 'Read-only', 'writing-first': 'written'}.items():
        said = start_pod(claim, claim)('cat /data/prices; touch /data/new 2>&1 && echo written || true')
        assert said.startswith('prices\n') and outcome in said, f'{claim}: {said}'
    told('static volumes work, and the first access mode decides whether a pod can write')


def copy_volume(volume, first):
    first('echo early >/data/state')
    snapshot = wait_for('a snapshot', lambda: (
        taken := call_controller('CreateSnapshot', name='snapshot-1', source_volume_id=volume)['snapshot']).get('readyToUse') and taken)
    first('echo late >/data/state')
    sources = {'early': {'snapshot': {'snapshot_id': snapshot['snapshotId']}}, 'late': {'volume': {'volume_id': volume}}}
    for state, source in sources.items():
        make_volume(state, 1024 * MIB, source=source)
        copy = start_pod(state, state)
        assert copy('cat /data/state') == f'{state}\n', f'the copy of {source} has another state'
        assert copy('sha256sum /data/file') == first('sha256sum /data/file')
        copy('echo changed >/data/state')
    assert first('cat /data/state') == 'late\n', 'a copy has changed its source'
    call_controller('DeleteSnapshot', snapshot_id=snapshot['snapshotId'])
    told('a snapshot and a clone become volumes of their own')


def replace_pods_under_writer(volume, pod):
    def wait_for_progress():
        def count():
            return int(pod('cat /tmp/blocks 2>/dev/null | wc -l || true'))
        # More than the pipe before the file holds.
        wanted = count() + 10
        wait_for('progress of the writer', lambda: count() > wanted or pod('cat /tmp/outcome /tmp/errors'))
        assert not pod('cat /tmp/outcome /tmp/errors'), pod('cat /tmp/outcome /tmp/errors')

    delete = 'kubectl delete pods -n kube-system -l "app.kubernetes.io/component in ({})"'
    changes = [(delete.format('node'), ['node']), (f'IMAGE={NEXT_IMAGE}\n' + STEPS['Upgrade'], ['node', 'mounts']),
               (delete.format('mounts'), ['mounts']), (delete.format('node,mounts'), ['node', 'mounts'])]
    pod(WRITER)
    wait_for_progress()
    for command, roles in changes:
        before, daemons = {role: find_driver_pods(role) for role in roles}, find_daemons()
        sh(command)
        for role in roles:
            wait_for_successors(role, before[role])
        wait_for_progress()
        assert daemons and daemons.isdisjoint(find_daemons()) == ('mounts' in roles), f'{command} has replaced the wrong daemons'
        told(f'a writer goes on after new pods: {", ".join(roles)}')
    pod('touch /tmp/stop')
    assert wait_for('the end of the writer', lambda: pod('cat /tmp/outcome')) == 'ok\n', pod('cat /tmp/errors')
    assert sh(f'eggscli cat /kubernetes/volumes/{volume}/long | sha256sum') == pod('cat /tmp/checksum'), 'the cluster has something else'
    assert start_pod('newcomer', 'shared')('sha256sum </data/long') == pod('cat /tmp/checksum'), 'a new pod reads something else'
    told('its file is whole')


def remove_driver():
    sh('kubectl delete pod third --grace-period 1')
    other = get('pvc other')['spec']['volumeName']
    call_controller('DeleteVolume', volume_id=other)
    assert other not in sh('eggscli ls /kubernetes/volumes'), 'a deleted volume is still there'
    assert find_mounts() and find_daemons(), 'the test does not see mounts'
    sh('kubectl delete pods -l user=yes --grace-period 1')
    sh(STEPS['Remove'])
    wait_for('the end of the driver', lambda: not get('pods -n kube-system')['items'])
    assert not find_mounts(), f'mounts are left: {find_mounts()}'
    assert not find_daemons(), 'an eggsfuse is left'
    told('after helm uninstall, no mount is left')
