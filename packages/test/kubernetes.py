"""Installs a cluster and the driver on a real Kubernetes node, as the pages say, and disturbs both."""
from kubernetes_cluster import disturb_cluster, install_cluster
from kubernetes_driver import use_driver
from kubernetes_node import test


def use_both_charts():
    install_cluster()
    use_driver()
    disturb_cluster()


test(use_both_charts)
