"""Helpers that several tests share. Subject: vm, native runtime."""

import io
import tarfile

from k8sfromscratch.provisioning.paths import ROOT

SCRIPT = """
import sys
from k8sfromscratch.cli.main import main
sys.exit(main(["run", *sys.argv[1:]]))
"""


def pack_code() -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name in (
            "__init__.py",
            "api/__init__.py",
            "common/__init__.py",
            "common/bounded_cache.py",
            "common/records.py",
            "cli/__init__.py",
            "cli/main.py",
            "command_options.py",
            "tools/__init__.py",
            "tools/run.py",
            "core/__init__.py",
            "core/containers",
            "core/images",
            "linux",
            "native_runtime",
        ):
            archive.add(ROOT / "k8sfromscratch" / name, f"k8sfromscratch/{name}", filter=_without_caches)
    return buffer.getvalue()


def _without_caches(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    return None if "__pycache__" in member.name else member
