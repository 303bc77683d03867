{{- /* `node` answers kubelet, and `mounts` runs one eggsfuse for each volume in use. */}}
{{- range $role := list "node" "mounts" }}
{{- $labels := include "csi.labels" (dict "top" $ "role" $role) }}
{{- $kubelet := $.Values.kubeletDirectory }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $.Release.Name }}-{{ $role }}
  labels: {{- $labels | nindent 4 }}
spec:
  # A mount dies with the last copy of its descriptor. So the new pod starts first, and is ready
  # once it has the copies.
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      priorityClassName: system-node-critical
      # A stopping pod waits a minute for another holder of the descriptors, then stores open files.
      terminationGracePeriodSeconds: 150
      imagePullSecrets: {{ toJson $.Values.imagePullSecrets }}
      nodeSelector: {{ toJson $.Values.nodes.nodeSelector }}
      tolerations: {{ toJson $.Values.nodes.tolerations }}
      {{- if eq $role "mounts" }}
      # eggsfuse has to see whether a signal killed a writer.
      hostPID: true
      {{- end }}
      containers:
        - name: {{ $role }}
          {{- include "csi.program" $ | nindent 10 }}
          securityContext: {privileged: true}
          command:
            - eggscsi
            - {{ $role }}
            - --driver-name={{ $.Values.driverName }}
            - --kubelet-dir={{ $kubelet }}
            - --http=0.0.0.0:7085
          {{- if eq $role "node" }}
            - --node-id=$(NODE_NAME)
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          resources: {requests: {memory: 30Mi}}
          volumeMounts:
            - {name: kubelet, mountPath: {{ $kubelet }}, mountPropagation: Bidirectional}
      volumes:
          {{- else }}
            - --registry={{ include "csi.registry" $ }}
            - --secret-file=/secret/credential
            - --directory={{ $.Values.directory }}
            - --
            {{- with $.Values.nodes.cache.directory }}
            - --cache=/cache
            - --cache-size={{ $.Values.nodes.cache.size }}
            {{- end }}
            {{- with $.Values.nodes.memory }}
            - --memory={{ . }}
            {{- end }}
            {{- range $.Values.nodes.fuseOptions }}
            - {{ quote . }}
            {{- end }}
          resources: {{ toJson $.Values.nodes.resources }}
          volumeMounts:
            - {name: kubelet, mountPath: {{ $kubelet }}, mountPropagation: Bidirectional}
            - {name: secret, mountPath: /secret, readOnly: true}
            - {name: spool, mountPath: /var/tmp}
            {{- with $.Values.nodes.cache.directory }}
            - {name: cache, mountPath: /cache}
            {{- end }}
      volumes:
        - {name: spool, emptyDir: {}}
        {{- with $.Values.nodes.cache.directory }}
        - name: cache
          hostPath: {path: {{ quote . }}, type: DirectoryOrCreate}
        {{- end }}
        - name: secret
          secret: {secretName: {{ $.Release.Name }}-node, defaultMode: 0400}
          {{- end }}
        - name: kubelet
          hostPath: {path: {{ $kubelet }}, type: Directory}
{{- end }}
