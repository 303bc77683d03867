apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ .Values.driverName }}
spec:
  attachRequired: false
  podInfoOnMount: false
  # Otherwise kubelet changes group and mode of each file when a pod with an fsGroup starts.
  fsGroupPolicy: None
  volumeLifecycleModes: [Persistent]
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .Release.Name }}
provisioner: {{ .Values.driverName }}
allowVolumeExpansion: true
reclaimPolicy: {{ .Values.storageClass.reclaimPolicy }}
{{- /* With an empty map here, the API server would refuse each upgrade as a forbidden change. */}}
{{- with .Values.storageClass.parameters }}
parameters: {{ toJson . }}
{{- end }}
{{- if include "csi.hasSnapshots" . }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ .Release.Name }}
driver: {{ .Values.driverName }}
deletionPolicy: {{ .Values.storageClass.reclaimPolicy }}
{{- end }}
