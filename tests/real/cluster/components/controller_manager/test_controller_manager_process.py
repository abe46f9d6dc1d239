"""Flags of kube-controller-manager, and the process: leader election, controllers, health and metrics over TLS."""

import asyncio
import socket
import ssl

import aiohttp
import yaml

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import CONFIG_MAPS, LEASES, NAMESPACES
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.components.apiserver.bootstrap import hooks as bootstrap
from k8sfromscratch.components.apiserver.server import ApiServer, ApiServerOptions
from k8sfromscratch.components.controller_manager.app import run
from k8sfromscratch.components.controller_manager.config import ControllerManagerFlags
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.programs.ports import free_port


def certificate(directory, env):
    key = pki.make_key()
    made = pki.issue(
        pki.Spec("server", ("system:masters",), ip_addresses=("127.0.0.1",), usages=("server", "client")),
        key,
        None,
        env.clock.now(),
    )
    files = TlsFiles(str(directory / "tls.crt"), str(directory / "tls.key"))
    pki.write(directory / "tls.crt", pki.certificate_pem(made), pki.CERT_MODE)
    pki.write(directory / "tls.key", pki.key_pem(key), pki.KEY_MODE)
    return files


def test_the_process_becomes_leader_runs_controllers_and_reports_its_health(tmp_path):
    async def main():
        env = Env()
        apiserver = ApiServer(LocalStorage.memory(env), env, ApiServerOptions(hooks=bootstrap.HOOKS))
        await apiserver.start()

        async def trusted(request):
            request.direct_user = LOOPBACK
            return await apiserver.handle(request)

        files = certificate(tmp_path, env)
        server = await serve(trusted, host="127.0.0.1", port=0, tls=files)
        config = {
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [
                {
                    "name": "c",
                    "cluster": {"server": f"https://127.0.0.1:{server.port}", "certificate-authority": files.cert_file},
                }
            ],
            "users": [{"name": "u", "user": {}}],
        }
        kubeconfig = tmp_path / "kubeconfig"
        kubeconfig.write_text(yaml.safe_dump(config))
        bundle = tmp_path / "ca.crt"
        bundle.write_text("the bundle")
        port = free_port()
        words = [
            f"--kubeconfig={kubeconfig}",
            f"--root-ca-file={bundle}",
            "--bind-address=127.0.0.1",
            f"--secure-port={port}",
            f"--client-ca-file={files.cert_file}",
        ]
        running = asyncio.create_task(run(ControllerManagerFlags.parse(words), env))
        client = Client(DirectTransport(apiserver.handle, LOOPBACK))
        try:
            await client.create(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team"}})
            async with asyncio.timeout(60):
                while not await published(client):
                    await asyncio.sleep(0.02)
            lease = await client.get(LEASES, "kube-controller-manager", "kube-system")
            assert lease["spec"]["holderIdentity"].startswith(socket.gethostname())
            async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=trusting())) as session:
                assert await text(session, f"https://127.0.0.1:{port}/healthz") == "ok"
                metrics = await text(session, f"https://127.0.0.1:{port}/metrics")
            assert 'workqueue_adds_total{name="root-ca-certificate-publisher-controller"}' in metrics
            assert 'workqueue_depth{name="deployment-controller"} 0.0' in metrics
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)
            await apiserver.stop()
            await server.close(0.1)

    async def published(client):
        try:
            return await client.get(CONFIG_MAPS, "kube-root-ca.crt", "team")
        except NotFound:
            return None

    def trusting():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        context.load_cert_chain(tmp_path / "tls.crt", tmp_path / "tls.key")
        return context

    async def text(session, url):
        async with session.get(url) as reply:
            assert reply.status == 200
            return await reply.text()

    asyncio.run(main())
