{{/* Takes `top`, the chart's context, and `role`: controller, node or mounts. */}}
{{- define "csi.labels" -}}
app.kubernetes.io/name: eggsfs-csi
app.kubernetes.io/instance: {{ .top.Release.Name }}
app.kubernetes.io/component: {{ .role }}
{{- end }}

{{- define "csi.registry" -}}
{{ join "," .Values.registry | required "set `registry` to the addresses of the EggsFS registry, as in --set 'registry={10.0.0.1:7000,10.0.0.2:7000}'" }}
{{- end }}

{{/* Not empty if the cluster has the VolumeSnapshot API. */}}
{{- define "csi.hasSnapshots" -}}
{{ if .Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1" }}yes{{ end }}
{{- end }}

{{/* What each container of eggscsi has. */}}
{{- define "csi.program" -}}
image: {{ required "set `image` to the name of the EggsFS image in your image registry" .Values.image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
ports:
  - {name: http, containerPort: 7085}
livenessProbe:
  httpGet: {path: /health/live, port: http}
  timeoutSeconds: 10
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /health/ready, port: http}
  periodSeconds: 2
  timeoutSeconds: 5
{{- end }}

{{- define "csi.confined" -}}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
  readOnlyRootFilesystem: true
{{- end }}
