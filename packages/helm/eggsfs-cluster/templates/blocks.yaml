{{- /* Clients learn the address of a block server from the registry, so it needs no Service. */}}
{{- $options := list "--domain=$(NUMBER)" "--listen=$(POD_IP):7003" }}
{{- $mounts := list }}
{{- range .Values.blocks.disks }}
{{- $options = append $options (printf "--disk=%s:/disks/%s/disk" .class .name) }}
{{- $mounts = append $mounts (dict "name" (print "disk-" .name) "mountPath" (print "/disks/" .name)) }}
{{- end }}
{{- $pod := dict "top" . "role" "blocks" "state" (first $mounts).mountPath "mounts" $mounts "names" "blocks" }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}-blocks
  labels: {{- include "cluster.labels" $pod | nindent 4 }}
spec:
  replicas: {{ .Values.blocks.replicas }}
  {{- include "cluster.set" $pod | nindent 2 }}
  template:
    metadata:
      labels: {{- include "cluster.labels" $pod | nindent 8 }}
      annotations: {kubectl.kubernetes.io/default-container: blocks}
    spec:
      {{- include "cluster.pod" $pod | nindent 6 }}
      containers:
        {{- include "cluster.server" (merge (dict "program" "blocks" "http" 7083 "options" $options) $pod) | nindent 8 }}
  volumeClaimTemplates:
    {{- range .Values.blocks.disks }}
    {{- include "cluster.claim" (dict "name" (print "disk-" .name) "volume" .) | nindent 4 }}
    {{- end }}
