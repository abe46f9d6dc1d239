"""Provisions all machines: `python -m k8sfromscratch.lab.deployment.main INVENTORY EVENTS_FD`. Does the same as `pyinfra
INVENTORY deploy.py -y`, but sends events and runs hosts in lanes.

It is a separate process, because pyinfra runs the hosts in greenlets and therefore patches the standard library.
pyinfra's output goes to standard output, and the events to the file descriptor. The process loads its modules while
`up` prepares the host, and starts when it receives a line on standard input.
"""

import pyinfra_cli  # noqa: F401, I001  must be the first import, because it patches the standard library

import logging
import os
import sys
import traceback
from collections.abc import Sequence
from importlib import import_module

import click
import gevent
import pyinfra
from pyinfra.api.config import Config
from pyinfra.api.connect import disconnect_all
from pyinfra.api.exceptions import ConnectError, PyinfraError
from pyinfra.api.host import Host
from pyinfra.api.output import set_echo, set_formatter
from pyinfra.api.state import State, StateStage
from pyinfra.context import ctx_config, ctx_host, ctx_inventory, ctx_state
from pyinfra_cli.exceptions import UnexpectedExternalError
from pyinfra_cli.inventory import make_inventory
from pyinfra_cli.log import setup_logging
from pyinfra_cli.prints import print_results
from pyinfra_cli.util import load_deploy_file

from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.lab.deployment.lanes import Lanes, is_connected, report_unreadable
from k8sfromscratch.lab.deployment.events import (
    CONNECT_REMEDY,
    THIS_HOST,
    Event,
    EventWriter,
    build_fatal_event,
    find_remedy,
)
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.lab.providers.table import provider_for
from k8sfromscratch.lab.spec import load_spec


def provision(inventory_file: str, event_writer: EventWriter) -> int:
    """Deploys all hosts. Returns the exit code: 0 if all succeeded."""
    state = State(check_for_changes=False)
    state.cwd = str(ROOT)
    config = Config()  # type: ignore[no-untyped-call]
    ctx_state.set(state)  # type: ignore[no-untyped-call]
    ctx_config.set(config)  # type: ignore[no-untyped-call]
    config.lock_current_state()
    inventory = make_inventory(inventory_file, cwd=state.cwd)
    ctx_inventory.set(inventory)  # type: ignore[no-untyped-call]
    state.init(inventory, config)
    try:
        return _deploy(state, event_writer)
    finally:
        disconnect_all(state)


def _deploy(state: State, event_writer: EventWriter) -> int:
    state.set_stage(StateStage.Connect)
    # If a machine may exist, no key may be created until the preflight has read it.
    pki_greenlets = (
        [gevent.spawn(_make_certificates, state, event_writer)] if provider_for(load_spec()).is_new() else []
    )
    gevent.joinall([gevent.spawn(_connect, host, event_writer) for host in state.inventory], raise_error=True)
    gevent.joinall(pki_greenlets, raise_error=True)
    for host in state.inventory:
        if host.connected:
            state.activate_host(host)
        else:
            state.failed_hosts.add(host)
    if not state.active_hosts:
        return 1
    state.set_stage(StateStage.Prepare)
    connected = set(state.active_hosts)
    try:
        load_deploy_file(state, "deploy.py")
    except UnexpectedExternalError as error:  # its text cannot be printed
        disconnected = [host for host in connected if not is_connected(host)]
        report_unreadable(disconnected, event_writer)
        if not disconnected:
            raise error.exception from error
        return 1
    report_unreadable(connected - state.active_hosts, event_writer)
    state.set_stage(StateStage.Execute)
    Lanes(state, event_writer).run()
    state.set_stage(StateStage.Disconnect)
    print_results(state)
    return 1 if state.failed_hosts else 0


def _connect(host: Host, event_writer: EventWriter) -> None:
    """Starts the machine if necessary and connects to it."""
    name = host.data.node_name
    event_writer.begin_phase(name, "Machine")
    try:
        host.connect(raise_exceptions=True)
    except ConnectError as error:
        event_writer.send(
            Event(
                "failed",
                name,
                "Machine",
                "boot and connect",
                cause=str(error),
                remedy=find_remedy([str(error)], CONNECT_REMEDY),
            )
        )
    else:
        event_writer.begin_phase(name, "Look")


def _make_certificates(state: State, event_writer: EventWriter) -> None:
    """Creates the certificates while the machines boot. They depend only on the inventory."""
    event_writer.begin_phase(THIS_HOST, "PKI")
    with ctx_host.use(next(iter(state.inventory))):
        import_module("k8sfromscratch.roles.pki").authority()
    event_writer.send(Event("done", THIS_HOST, "PKI"))


def main(argv: Sequence[str]) -> int:
    inventory, descriptor = argv
    sys.path.insert(0, str(ROOT))
    os.chdir(ROOT)
    pyinfra.is_cli = True
    set_formatter(lambda text, *_words, **_styles: text)
    set_echo(click.echo)
    setup_logging(logging.INFO)
    logging.getLogger("paramiko").setLevel(logging.CRITICAL)
    with os.fdopen(int(descriptor), "w") as stream:
        event_writer = EventWriter(stream)
        if not sys.stdin.readline():
            return 1  # `up` has ended or failed to prepare the host
        try:
            return provision(inventory, event_writer)
        except Exception as error:
            traceback.print_exc()
            event_writer.send(build_fatal_event(error, foreseen=isinstance(error, PyinfraError | LabError)))
            return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
