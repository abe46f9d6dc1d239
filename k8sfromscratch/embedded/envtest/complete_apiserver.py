"""A kube-apiserver that also runs the controllers, the scheduler and one simulated node: `kfs envtest --complete`.

The flags are those of kube-apiserver. A test suite starts it in place of kube-apiserver, and its objects then behave as
in a cluster: Deployments get pods, pods run, and the dependents of deleted objects are deleted.

    suite ─► HTTPS ─► apiserver ◄─(direct calls)─ controllers, scheduler, simulated node
                          └─► etcd, which the suite has started

The cluster has its own CA, which signs the certificate signing requests of the suite. The apiserver accepts client
certificates of this CA and of --client-ca-file.
"""

import asyncio
from dataclasses import replace
from pathlib import Path

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import run_service
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.components.apiserver.config import ApiServerFlags

LOCALHOST = "127.0.0.1"


async def run(flags: ApiServerFlags, env: Env) -> None:
    """Runs the cluster until it is canceled. Raises StartError."""
    # Imported after the flags are parsed, because envtest calls `--help` before each start.
    from k8sfromscratch.component_base.http.server import serve
    from k8sfromscratch.component_base.tls.contexts import client_context
    from k8sfromscratch.components.apiserver.app import running
    from k8sfromscratch.components.apiserver.nodes.kubelet import Kubelets
    from k8sfromscratch.components.kubelet.simulated.decisions.addresses import find_pod_network
    from k8sfromscratch.embedded.keys import Keys
    from k8sfromscratch.embedded.ports import KubeletPort
    from k8sfromscratch.embedded.workers import run_workers

    with temporary_folder() as folder:
        keys = Keys.ensure(folder, LOCALHOST)
        own_ca = keys.ca_files.cert_file
        flags = replace(flags, client_ca_file=_join_files(folder, flags.client_ca_file, own_ca))
        kubelet_port = KubeletPort(env, keys.kubelet_client_der)
        listener = await serve(kubelet_port.handle, host=LOCALHOST, port=0, tls=keys.server, client_ca_file=own_ca)
        kubelets = Kubelets(
            client_context(ca_file=own_ca, files=keys.kubelet_client), through=(LOCALHOST, listener.port)
        )
        try:
            async with (
                running(flags, env, simulated_pods=find_pod_network(1), kubelets=kubelets) as apiserver,
                asyncio.TaskGroup() as tasks,
            ):
                kubelet_port.handler = apiserver.handle
                root_ca = Path(flags.tls_cert_file or Path(flags.cert_dir) / "apiserver.crt").read_text()
                tasks.create_task(
                    run_workers(apiserver.handle, env, root_ca=root_ca, signing_ca=keys.ca_files, nodes=1)
                )
                await apiserver.tasks.wait()
        finally:
            await listener.close(0)


def _join_files(folder: Path, *paths: str) -> str:
    """Writes the content of all files to one file and returns its path. Ignores empty paths."""
    joined = folder / "client-cas.crt"
    joined.write_text("\n".join(Path(path).read_text() for path in paths if path))
    return str(joined)


if __name__ == "__main__":
    raise SystemExit(run_service("kube-apiserver", ApiServerFlags, run))
