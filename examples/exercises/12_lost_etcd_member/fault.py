"""Plants the fault of the exercise. The data remains in /var/lib/etcd-of-the-exercise."""

from pyinfra import host, inventory
from pyinfra.api.exceptions import DeployError
from pyinfra.operations import server, systemd

if len(inventory.get_group("masters")) < 3:
    raise DeployError("this exercise needs three masters: set `masters: 3` in inventories/lab.yaml, and run `make lab`")

if host.name == "@lab/master-3":
    systemd.service(name="Plant the fault", service="etcd", running=False)
    server.shell(
        name="Plant the fault", commands=["mv --backup=numbered -T /var/lib/etcd /var/lib/etcd-of-the-exercise"]
    )
