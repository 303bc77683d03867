apiVersion: v2
name: eggsfs-cluster
description: A whole EggsFS cluster. See docs/operate/kubernetes.md.
version: 0.4.0
# Pods learn their number from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
