"""Implements `kfs status`: collects the state of a cluster from its API, its certificates and etcd, and displays it.

`gather` collects the state and `view` draws it. They share only the value `ClusterStatus`.
"""

import argparse
import asyncio
import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

from k8sfromscratch import command_options
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import KubeconfigError, load_kubeconfig, transport_for
from k8sfromscratch.client.kubeconfig_files import find_kubeconfig
from k8sfromscratch.provisioning.check.commands.status.gather import ClusterStatus, observe


def add_arguments(parser: argparse.ArgumentParser) -> None:
    command_options.add_kubeconfig(parser)


def run(arguments: argparse.Namespace) -> int:
    try:
        from rich.console import Console

        from k8sfromscratch.provisioning.check.commands.status.view import draw
    except ImportError:
        print("kfs: the command `status` needs the package rich: install k8sfromscratch[provisioner]", file=sys.stderr)
        return 2
    try:
        status = asyncio.run(_fetch_status([arguments.kubeconfig] if arguments.kubeconfig else find_kubeconfig()))
    except KubeconfigError as error:
        print(f"kfs: {error}", file=sys.stderr)
        return 2
    # Files and pipes have no terminal width.
    draw(status, Console() if sys.stdout.isatty() else Console(width=200))
    return 0 if status.is_healthy else 1


async def _fetch_status(kubeconfig: Sequence[Path]) -> ClusterStatus:
    access = load_kubeconfig(kubeconfig)
    certificate = access.cert_data or (Path(access.cert_files.cert_file).read_bytes() if access.cert_files else b"")
    client = Client(transport_for(access))
    try:
        # The provisioner stores the certificates next to the kubeconfig.
        pki = kubeconfig[0].parent / "pki"
        known = pki if (pki / "apiserver-etcd-client.key").exists() else None
        return await observe(client, access.server, datetime.now(UTC), client_certificate=certificate, pki=known)
    finally:
        await client.close()
