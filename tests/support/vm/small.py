"""Helpers that several tests share. Subject: vm, small."""

PROCESSES = "systemctl show --value --property=MainPID 'kube*.service' '*control-plane.service' etcd containerd"
