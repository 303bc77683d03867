apiVersion: v2
name: eggsfs-csi
description: Volumes on an EggsFS cluster. See docs/use/kubernetes.md.
version: 0.4.0
kubeVersion: ">=1.28.0-0"
