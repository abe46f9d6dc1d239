"""Runs the roles that every machine gets first, for tests of a virtual machine without a cluster."""

from k8sfromscratch.provisioning.artifacts import build as artifacts
from k8sfromscratch.roles.base import base
from k8sfromscratch.roles.runtime import runtime

_made = artifacts.ensure()

base(_made.environment)  # type: ignore[call-arg]
runtime(images=_made.images, wheel=_made.environment.identity, release="debian 12")
