"""The kubelet process reports errors in its configuration."""

import asyncio
import sys
from contextlib import asynccontextmanager

from tests.support.programs.kubelet_files import write_certificate, write_kubeconfig


@asynccontextmanager
async def kubelet(*flags: str):
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "k8sfromscratch.components.kubelet",
        *flags,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    try:
        yield process
    finally:
        if process.returncode is None:
            process.kill()
            await process.communicate()


def test_configuration_errors_are_reported_in_one_line(tmp_path):
    async def main() -> None:
        needed = ["--tls-cert-file=c", "--tls-private-key-file=k", "--client-ca-file=ca", f"--root-dir={tmp_path}"]
        config = write_kubeconfig(tmp_path, write_certificate(tmp_path), 1)
        for flags, code, words in (
            ([], 2, b"--kubeconfig is required"),
            ([*needed, f"--kubeconfig={tmp_path}/none"], 1, b"none"),
            (
                [*needed, f"--kubeconfig={config}", "--rotate-certificates"],
                1,
                b"--rotate-certificates needs a client certificate in the kubeconfig",
            ),
            ([*needed, "--kubeconfig=k", "--cgroup-driver=other"], 2, b"--cgroup-driver"),
        ):
            async with asyncio.timeout(120), kubelet(*flags) as process:
                output, _ = await process.communicate()
                assert process.returncode == code, output.decode()
                assert words in output
                assert b"Traceback" not in output

    asyncio.run(main())
