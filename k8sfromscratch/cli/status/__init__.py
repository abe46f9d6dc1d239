"""Implements `kfs status`: collects the state of a cluster from its API, its certificates and etcd, and displays it.

    observe(client, …) ─► ClusterStatus ─► draw(status, console)

`gather` collects the state and `view` draws it. They share only the value `ClusterStatus`.
"""
