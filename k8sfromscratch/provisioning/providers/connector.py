"""pyinfra connector: `@lab/NAME` is a machine of the lab, and `@lab` is all of them.

Connecting starts a machine if necessary and then uses SSH.

This lets `pyinfra inventories/lab.py deploy.py` create a complete lab. pyinfra evaluates inventories twice, so
`make_names_data` only reads. `connect` creates the machines, and runs in one greenlet for each host, so that they boot
in parallel. A dry run starts no machine. It marks the host as absent, and all its facts are empty.
"""

import shlex
from collections.abc import Iterator
from functools import cache, cached_property
from pathlib import Path
from typing import Any

from paramiko import AuthenticationException, BadHostKeyException
from pyinfra import logger
from pyinfra.api.command import StringCommand
from pyinfra.api.exceptions import ConnectError, InventoryError
from pyinfra.connectors.ssh import SSHConnector
from pyinfra.connectors.util import CommandOutput

from k8sfromscratch.provisioning.connections.keepalive import keep_alive
from k8sfromscratch.provisioning.connections.login_limits import build_timeouts
from k8sfromscratch.provisioning.dry_run import ABSENCE, CREATED, is_dry_run
from k8sfromscratch.provisioning.errors import NotReady, ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.load import check_names
from k8sfromscratch.provisioning.model.state_directory import IS_MANAGED, KEEPS_STOPPED, NEW_MACHINES, StateDirectory
from k8sfromscratch.provisioning.providers import fixed_fields, loader
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.spec import ClusterSpec, parse_spec
from k8sfromscratch.provisioning.providers.table import provider_for

OTHER_KEYS = (
    "the machine has other keys than the lab's folder ssh: restore them, or destroy the lab and create it again"
)


class LabConnector(SSHConnector):
    """Machines of the local lab, as configured in `inventories/lab.yaml` and LAB_*."""

    handles_execution = True

    @staticmethod
    def make_names_data(name: str | None) -> Iterator[tuple[str, dict[str, Any], list[str]]]:
        try:
            file = loader.load_file()
            spec = parse_spec(file)
            provider = provider_for(spec, loader.find_state_directory(file))
            machines = [spec.machine(name)] if name else list(spec.machines)
        except ProvisioningError as error:
            raise InventoryError(str(error)) from error
        for machine in machines:
            data = provider.access(machine).build_host_data() | {
                "ssh_strict_host_key_checking": "yes",
                "ssh_look_for_keys": False,
                "ssh_paramiko_connect_kwargs": build_timeouts(provider.timeout_factor),
                "node_name": machine.name,
                "node_address": str(machine.address),
                "node_ips": spec.node_addresses(machine),
            }
            yield f"@lab/{machine.name}", data, [machine.name]  # a group, for `--limit worker-1`

    @cached_property
    def _provider(self) -> Provider:
        """Checks the settings before a machine is created, because that fixes some of them."""
        try:
            check_names(self.host.data.dict())
        except ValueError as error:
            raise SpecError(str(error)) from None
        file = loader.apply_host_data(loader.load_file(), self.host.inventory.override_data)
        provider = _get_provider(parse_spec(file), loader.find_state_directory(file))
        if not self.host.data.get(IS_MANAGED):  # `kfs cluster` has checked the file, or uses an earlier one
            provider.check_changes()
        return provider

    def connect(self) -> None:
        try:
            name = self.host.data.node_name
            was_missing = name in self.host.data.get(NEW_MACHINES, ())
            is_new = was_missing or name not in self._provider.list_existing()
            is_running = None if is_new else self._provider.is_running(name)
            if is_dry_run():
                fixed_fields.check(self._provider.spec, self._provider.state_directory)
                if not is_running:
                    setattr(self.host.data, ABSENCE, "create" if is_running is None else "start")
                    return
            elif self.host.data.get(KEEPS_STOPPED) and not is_running:
                command = "apply" if is_running is None else "start"
                raise NotReady(f"the machine does not run: `kfs cluster {command}` starts it")
            elif self._provider.ensure(self._provider.spec.machine(name)) or was_missing:
                self.host.data.machine_resize = self._provider.describe_resize(self._provider.spec.machine(name))
                logger.info(f"{self.host.print_prefix}machine started")
                setattr(self.host.data, CREATED, is_new)
        except (ProvisioningError, OSError) as error:
            # An OSError comes from this host, for example because its disk is full.
            raise ConnectError(str(error)) from error
        try:
            super().connect()
        except ConnectError as error:
            if isinstance(error.__context__, AuthenticationException | BadHostKeyException):
                raise ConnectError(f"{error}: {OTHER_KEYS}") from error
            raise
        keep_alive(self.client)

    def run_shell_command(self, *words: Any, **arguments: Any) -> tuple[bool, CommandOutput]:
        if self.host.data.get(ABSENCE):
            return True, CommandOutput([])
        return super().run_shell_command(*words, **arguments)

    def is_running(self) -> bool:
        try:
            return self._provider.is_running(self.host.data.node_name)
        except ProvisioningError:
            return True  # its host does not respond, so only SSH can show whether it has ended

    def put_file(self, filename_or_io: Any, remote_filename: str, *more: Any, **arguments: Any) -> bool:
        """Uploads a file by SFTP. If the machine can already read the file, creates a symbolic link to it instead."""
        path = getattr(filename_or_io, "name", filename_or_io)  # `time_limits` has opened the file
        visible_path = self._provider.path_on_machine(Path(path)) if isinstance(path, str) else None
        if visible_path is not None:
            # A machine that another installation of this package has started sees the cache of that one.
            source = shlex.quote(visible_path)
            target = shlex.quote(remote_filename)
            link = StringCommand(f"rm -f {target} && test -f {source} && ln -s {source} {target}")
            if self.run_shell_command(link)[0]:
                return True
        return super().put_file(filename_or_io, remote_filename, *more, **arguments)


@cache
def _get_provider(spec: ClusterSpec, state_directory: StateDirectory) -> Provider:
    """Returns one provider for all hosts of a run, so that it prepares this host only once."""
    return provider_for(spec, state_directory)
