"""`kfs status`: the diagnosis of `kfs cluster check` for a user with only a kubeconfig. It changes nothing."""

import argparse
import sys
from importlib.util import find_spec

from k8sfromscratch import command_options
from k8sfromscratch.client.kubeconfig import KubeconfigError
from k8sfromscratch.client.kubeconfig_files import find_kubeconfig
from k8sfromscratch.provisioning.commands.check import report
from k8sfromscratch.provisioning.commands.check.api_reader import diagnose_kubeconfig

INVALID = 2


def add_arguments(parser: argparse.ArgumentParser) -> None:
    command_options.add_kubeconfig(parser)
    command_options.add_report_formats(parser)


def run(arguments: argparse.Namespace) -> int:
    if arguments.junit and find_spec("junitparser") is None:
        print("kfs: --junit needs the package junitparser: install k8sfromscratch[provisioner]", file=sys.stderr)
        return INVALID
    try:
        server, diagnosis = diagnose_kubeconfig([arguments.kubeconfig] if arguments.kubeconfig else find_kubeconfig())
        return report.show(server, diagnosis, arguments)
    except BrokenPipeError:
        raise
    except (KubeconfigError, OSError) as error:
        print(f"kfs: {error}", file=sys.stderr)
        return INVALID
