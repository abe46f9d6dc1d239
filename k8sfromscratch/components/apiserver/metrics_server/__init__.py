"""Serves the API metrics.k8s.io as an extension apiserver, for clusters that run upstream's kube-apiserver.

Our apiserver answers this API itself, with the same code (`nodes.metrics_api`).
"""
