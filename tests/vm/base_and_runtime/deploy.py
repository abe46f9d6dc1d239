"""Runs the roles that every machine gets first, for tests of a virtual machine without a cluster."""

from k8sfromscratch.roles.base import base
from k8sfromscratch.roles.runtime import runtime

base()
runtime()
