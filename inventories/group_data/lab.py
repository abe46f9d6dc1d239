"""Data that the roles read for each host of the lab: the defaults of `ClusterSpec`, the lab's file, and LAB_*."""

from k8sfromscratch.lab.providers.table import provider_for
from k8sfromscratch.lab.spec import load_spec
from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.errors import SpecError

try:
    globals().update(provider_for(load_spec(), ClusterHome.of_lab()).build_host_data())
except SpecError as _error:
    raise SystemExit(str(_error)) from None
