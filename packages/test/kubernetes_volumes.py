"""Makes claims and pods. No package has the CSI sidecars, so these functions call the controller in their place."""
import json
import os

from kubernetes_node import IMAGE, ROOT, create, get, sh, wait_for

MIB = 1 << 20
MODES = {'ReadWriteOnce': 'SINGLE_NODE_WRITER', 'ReadWriteMany': 'MULTI_NODE_MULTI_WRITER', 'ReadOnlyMany': 'MULTI_NODE_READER_ONLY'}


def find_driver_pods(role):
    return get(f'pods -n kube-system -l app.kubernetes.io/name=eggsfs-csi,app.kubernetes.io/component={role}')['items']


def call_controller(method, **request):
    (pod,) = find_driver_pods('controller')
    socket = f'/var/lib/kubelet/pods/{pod["metadata"]["uid"]}/volumes/kubernetes.io~empty-dir/socket'
    # The whole path is too long for a socket's address.
    command = f'cd {socket}; grpcurl -plaintext -import-path {ROOT}/client/csi/proto -proto csi.proto -d @ unix:csi.sock'
    return json.loads(sh(f'{command} csi.v1.Controller/{method}', json.dumps(request)))


def provision(claim, size, source=None):
    """Makes the volume of a claim as the provisioner does, and returns its id."""
    found = get(f'pvc {claim}')
    modes, kind = found['spec']['accessModes'], get(f'storageclass {found["spec"]["storageClassName"]}')
    name = f'pvc-{found["metadata"]["uid"]}'
    volume = call_controller(
        'CreateVolume', name=name, capacity_range={'required_bytes': size}, parameters=kind.get('parameters', {}), volume_content_source=source,
        volume_capabilities=[{'mount': {}, 'access_mode': {'mode': MODES[mode]}} for mode in modes])['volume']
    create('PersistentVolume', name, {
        'accessModes': modes, 'capacity': {'storage': volume['capacityBytes']}, 'storageClassName': kind['metadata']['name'],
        'claimRef': {key: found['metadata'][key] for key in ('name', 'namespace', 'uid')},
        # With an fsType and ReadWriteOnce, kubelet's default is to apply an fsGroup.
        'csi': {'driver': kind['provisioner'], 'fsType': 'eggsfs', 'volumeHandle': volume['volumeId'], 'volumeAttributes': volume.get('volumeContext', {})}})
    return volume['volumeId']


def make_volume(claim, size, mode='ReadWriteMany', source=None):
    create('PersistentVolumeClaim', claim, {'storageClassName': 'eggsfs', 'accessModes': [mode], 'resources': {'requests': {'storage': size}}})
    return provision(claim, size, source)


def make_static_volume(claim, modes, secret):
    """The claim asks only for the last of the volume's modes."""
    create('PersistentVolume', claim, {
        'accessModes': modes, 'capacity': {'storage': '1Gi'},
        'csi': {'driver': 'eggsfs.csi', 'volumeHandle': claim, 'nodeStageSecretRef': {'name': secret, 'namespace': 'default'}}})
    create('PersistentVolumeClaim', claim, {
        'storageClassName': '', 'volumeName': claim, 'accessModes': modes[-1:], 'resources': {'requests': {'storage': '1Gi'}}})


def start_pod(name, claim, **security):
    """Returns a function that runs a text by a shell in the pod, which has the volume at /data."""
    create('Pod', name, {
        'terminationGracePeriodSeconds': 0, 'securityContext': security, 'restartPolicy': 'Never',
        'containers': [{'name': 'shell', 'image': IMAGE, 'command': ['sleep', 'infinity'], 'volumeMounts': [{'name': 'data', 'mountPath': '/data'}]}],
        'volumes': [{'name': 'data', 'persistentVolumeClaim': {'claimName': claim}}]})
    sh(f'kubectl label pod {name} user=yes')
    wait_for(f'the pod {name}', lambda: get(f'pod {name}')['status']['phase'] == 'Running')
    return lambda text: sh(f'kubectl exec -i {name} -- bash -euo pipefail -c "$(cat)" </dev/null', text)


def find_mounts():
    with open('/proc/self/mountinfo') as mounts:
        return [line for line in mounts if ' - fuse' in line and ' - fusectl' not in line]


def find_daemons():
    """The process ids of all eggsfuse."""
    def is_daemon(process):
        try:
            return os.readlink(f'/proc/{process}/exe').endswith('/eggsfuse')
        except OSError:
            return False
    return set(filter(is_daemon, filter(str.isdigit, os.listdir('/proc'))))
