"""Provides the programs `etcd` and `kube-apiserver` that test suites for operators start.

envtest (a part of controller-runtime), setup-envtest and kube-api-test (a part of fabric8's client) start these
programs from a folder. `binaries` writes a folder with scripts that start our components. With `kfs envtest
--complete`, the script for kube-apiserver starts `complete_apiserver`, which also runs the controllers, the scheduler
and a simulated node.
"""
