{{- $mounts := list (dict "name" "data" "mountPath" "/data") }}
{{- $pod := dict "top" . "role" "meta" "state" "/data" "mounts" $mounts "names" "shuckle shard cdc gc client-host" }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}-meta
  labels: {{- include "cluster.labels" $pod | nindent 4 }}
spec:
  # The members of the Raft groups. Another number here would not change them.
  replicas: 3
  {{- include "cluster.set" $pod | nindent 2 }}
  template:
    metadata:
      labels: {{- include "cluster.labels" $pod | nindent 8 }}
      annotations: {kubectl.kubernetes.io/default-container: gc}
    spec:
      {{- include "cluster.pod" $pod | nindent 6 }}
      containers:
        {{- range $index, $program := list "shuckle" "shard" "cdc" }}
        {{- $port := add 7000 $index }}
        {{- $peers := include "cluster.peers" (dict "top" $ "port" $port) }}
        {{- /* A pod never starts without its volume, so an empty directory is a new volume. */}}
        {{- $options := list (print "--listen=0.0.0.0:" $port) (print "--peers=" $peers) "--rebuild-empty-after=1s" }}
        {{- include "cluster.server" (merge (dict "program" $program "http" (add 7080 $index) "options" $options) $pod) | nindent 8 }}
        {{- end }}
        {{- include "cluster.server" (merge (dict "program" "gc" "http" 7084 "options" list) $pod) | nindent 8 }}
  volumeClaimTemplates:
    {{- include "cluster.claim" (dict "name" "data" "volume" .Values.meta) | nindent 4 }}
{{- range $number := until 3 }}
---
# A pod gets a new address at each start. Its peers and the clients know this one, which stays.
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-meta-{{ $number }}
  labels: {{- include "cluster.labels" $pod | nindent 4 }}
  # Like the volumes, the addresses outlive `helm uninstall`.
  annotations: {helm.sh/resource-policy: keep}
spec:
  selector: {statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-meta-{{ $number }}}
  ipFamilies: [IPv4]
  # A server is ready only after it has talked to its peers.
  publishNotReadyAddresses: true
  ports:
    - {name: shuckle, port: 7000}
    - {name: shard, port: 7001}
    - {name: cdc, port: 7002}
    - {name: dashboard, port: 7080}
    - {name: shard-http, port: 7081}
    - {name: cdc-http, port: 7082}
{{- end }}
