{{/* The templates take `top`, the chart's context, and `role`, which is meta or blocks. */}}

{{- define "cluster.labels" -}}
app.kubernetes.io/name: eggsfs-cluster
app.kubernetes.io/instance: {{ .top.Release.Name }}
app.kubernetes.io/component: {{ .role }}
{{- end }}

{{/*
The address of the metadata pod `number`. Storage must not wait for DNS, so kubelet fills in the
address of the pod's Service from the variables that it gives each container.
*/}}
{{- define "cluster.host" -}}
$({{ printf "%s-meta-%d" .top.Release.Name .number | upper | replace "-" "_" }}_SERVICE_HOST)
{{- end }}

{{/* The value of --peers for `port`. */}}
{{- define "cluster.peers" -}}
{{- range $number := until 3 -}}
{{ if $number }},{{ end }}{{ $number }}={{ include "cluster.host" (dict "top" $.top "number" $number) }}:{{ $.port }}
{{- end -}}
{{- end }}

{{- define "cluster.confined" -}}
image: {{ required "set `image` to the name of the EggsFS image in your image registry" .top.Values.image | quote }}
imagePullPolicy: {{ .top.Values.imagePullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
  readOnlyRootFilesystem: true
{{- end }}

{{- define "cluster.number" -}}
- name: NUMBER
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
{{- end }}

{{/* The container of `program`, with `options`, `mounts`, and probes on the port `http`. */}}
{{- define "cluster.server" -}}
{{- $values := index .top.Values.programs .program -}}
- name: {{ .program }}
  {{- include "cluster.confined" . | nindent 2 }}
  command:
    - eggs{{ .program }}
    - --id=$(NUMBER)
    - --dir={{ .state }}/{{ .program }}
    - --secret-file={{ .state }}/secrets/{{ .program }}$(NUMBER)
    - --http={{ if eq .program "gc" }}$(POD_IP){{ else }}0.0.0.0{{ end }}:{{ .http }}
    {{- if ne .program "shuckle" }}
    - --registry=$(EGGS_REGISTRY)
    {{- end }}
    {{- range concat .options $values.options }}
    - {{ quote . }}
    {{- end }}
  env:
    {{- include "cluster.number" . | nindent 4 }}
    - name: POD_IP
      valueFrom: {fieldRef: {fieldPath: status.podIP}}
    - name: EGGS_REGISTRY
      value: {{ regexReplaceAll "[0-9]=" (include "cluster.peers" (dict "top" .top "port" 7000)) "" | quote }}
    {{- if eq .program "gc" }}
    # For `kubectl exec POD -- eggscli`.
    - name: EGGS_SECRET_FILE
      value: {{ .state }}/secrets/client-host$(NUMBER)
    {{- end }}
  ports:
    - {name: {{ .program }}-http, containerPort: {{ .http }}}
  # A server answers once it has opened its stores, which can take minutes. It gets an hour.
  startupProbe:
    httpGet: {path: /health/live, port: {{ .http }}}
    periodSeconds: 2
    failureThreshold: 1800
  livenessProbe:
    httpGet: {path: /health/live, port: {{ .http }}}
    timeoutSeconds: 10
    failureThreshold: 6
  readinessProbe:
    httpGet: {path: /health/ready, port: {{ .http }}}
    periodSeconds: 2
    timeoutSeconds: 5
  resources: {{ toJson $values.resources }}
  terminationMessagePolicy: FallbackToLogsOnError
  volumeMounts: {{ toJson .mounts }}
{{- end }}

{{/* What both kinds of pods have. The credentials `names` go to the directory `state`. */}}
{{- define "cluster.pod" -}}
{{- $values := index .top.Values .role -}}
automountServiceAccountToken: false
enableServiceLinks: true
terminationGracePeriodSeconds: 60
imagePullSecrets: {{ toJson .top.Values.imagePullSecrets }}
nodeSelector: {{ toJson $values.nodeSelector }}
tolerations: {{ toJson $values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 7000
  runAsGroup: 7000
  fsGroup: 7000
  # Otherwise kubelet visits each block at each start.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .top.Values.failureDomainLabel }}
affinity:
  # Anti-affinity ignores nodes that lack the label, so one of them could get all pods.
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions: [{key: {{ quote . }}, operator: Exists}]
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: {{ quote . }}
        labelSelector:
          matchLabels: {{- include "cluster.labels" $ | nindent 12 }}
{{- end }}
volumes:
  - name: issued
    secret: {secretName: {{ .top.Release.Name }}-{{ .role }}, defaultMode: 0440}
initContainers:
  # A server rewrites its credential at each renewal, so it gets a copy on its own volume. A file
  # of the Secret replaces that copy only if it has changed.
  - name: credentials
    {{- include "cluster.confined" . | nindent 4 }}
    command:
      - sh
      - -euc
      - |
        umask 077
        mkdir -p {{ .state }}/secrets
        cd {{ .state }}/secrets
        for kind in {{ .names }}; do
            name=$kind$NUMBER
            if ! [ -e /issued/$name ]; then
                echo "the Secret {{ .top.Release.Name }}-{{ .role }} lacks $name: add it, from eggscli access secret issue" >&2
                exit 1
            fi
            if ! [ -e $name ] || ! sha256sum /issued/$name | cmp -s - $name.issued; then
                cat /issued/$name >$name.new
                sync $name.new
                mv $name.new $name
                sha256sum /issued/$name >$name.issued
                sync $name.issued .
            fi
            # Some volume drivers grant the group access at each mount, which a server refuses.
            chmod 600 $name
        done
    env: {{- include "cluster.number" . | nindent 6 }}
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts: {{ toJson (append .mounts (dict "name" "issued" "mountPath" "/issued" "readOnly" true)) }}
{{- end }}

{{/* What both StatefulSets have. */}}
{{- define "cluster.set" -}}
serviceName: {{ .top.Release.Name }}-{{ .role }}
# No metadata pod is ready alone, so all start at once. Upgrades still take one pod at a time.
podManagementPolicy: Parallel
# A block server that has moved waits eight seconds for its name.
minReadySeconds: 10
selector:
  matchLabels: {{- include "cluster.labels" . | nindent 4 }}
{{- end }}

{{/* A claim with the name `name`, for the values `volume`. */}}
{{- define "cluster.claim" -}}
- metadata: {name: {{ .name }}}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .volume.storageClass }}
    storageClassName: {{ quote . }}
    {{- end }}
    resources: {requests: {storage: {{ quote .volume.size }}}}
{{- end }}
