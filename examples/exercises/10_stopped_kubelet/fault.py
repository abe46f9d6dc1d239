"""Plants the fault of the exercise."""

from pyinfra import host
from pyinfra.operations import systemd

if host.name == "@lab/worker-2":
    systemd.service(name="Plant the fault", service="kubelet", running=False)
