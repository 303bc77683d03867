{{- $labels := include "csi.labels" (dict "top" . "role" "controller") }}
{{- $sidecars := .Values.sidecars }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-controller
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      {{- if $sidecars.enabled }}
      serviceAccountName: {{ .Release.Name }}-controller
      {{- else }}
      automountServiceAccountToken: false
      {{- end }}
      enableServiceLinks: false
      priorityClassName: system-cluster-critical
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.controller.nodeSelector }}
      tolerations: {{ toJson .Values.controller.tolerations }}
      securityContext:
        # A file of a Secret belongs to root, and eggscsi refuses one that its group may read.
        runAsUser: 0
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: controller
          {{- include "csi.program" . | nindent 10 }}
          {{- include "csi.confined" . | nindent 10 }}
          command:
            - eggscsi
            - controller
            - --driver-name={{ .Values.driverName }}
            - --registry={{ include "csi.registry" . }}
            - --cluster-secret-file=/secret/credential
            - --directory={{ .Values.directory }}
            - --endpoint=/csi/csi.sock
            - --http=0.0.0.0:7085
          resources: {{ toJson .Values.controller.resources }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: secret, mountPath: /secret, readOnly: true}
        {{- if $sidecars.enabled }}
        {{- $registry := required "set `sidecars.registry` to the image registry that serves the CSI sidecars, or `sidecars.enabled` to false" $sidecars.registry }}
        {{- range $name := list "provisioner" "resizer" "snapshotter" }}
        {{- if or (ne $name "snapshotter") (include "csi.hasSnapshots" $) }}
        - name: {{ $name }}
          image: {{ printf "%s/%s" $registry (index $sidecars $name) | quote }}
          {{- include "csi.confined" $ | nindent 10 }}
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=2m
            # The pod of a node that is cut off runs on beside its successor.
            - --leader-election
            {{- if eq $name "resizer" }}
            # Volumes grow while they are in use, so the resizer need not watch all pods.
            - --handle-volume-inuse-error=false
            {{- end }}
          resources: {requests: {memory: 50Mi}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- end }}
        {{- end }}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        - name: secret
          secret: {secretName: {{ .Release.Name }}-controller, defaultMode: 0400}
