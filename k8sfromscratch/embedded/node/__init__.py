"""Runs the kubelet, kube-proxy and flanneld in one process, for `control_plane: compact`.

They share one copy of Python and its libraries. Each part keeps its flags, ports, metrics and credentials.
"""
