"""--disable-admission-plugins turns off each kind of webhook on its own."""

import pytest

from k8sfromscratch.api.errors import InternalError
from k8sfromscratch.api.registry import CONFIG_MAPS, MUTATING_WEBHOOK_CONFIGURATIONS, VALIDATING_WEBHOOK_CONFIGURATIONS
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.app import build_options
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.identity.security_flags import from_flags
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from tests.support.faults.virtual import run_virtual

UNREACHABLE = {
    "clientConfig": {"service": {"namespace": "default", "name": "absent"}},
    "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}],
    "sideEffects": "None",
    "admissionReviewVersions": ["v1"],
}


@pytest.mark.parametrize(
    ("flag", "called"),
    [
        ("--enable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook", "mutating"),
        ("--disable-admission-plugins=MutatingAdmissionWebhook", "validating"),
        ("--disable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook", ""),
    ],
)
def test_only_enabled_webhooks_are_called(flag: str, called: str) -> None:
    async def main(env: Env) -> None:
        flags = ApiServerFlags.parse(["--etcd-servers=http://127.0.0.1:2379", flag])
        options = build_options(flags, env, from_flags(flags, env, address="127.0.0.1:6443"))
        server = ApiServer(LocalStorage.memory(env), env, options)
        await server.start()
        try:
            for resource in (MUTATING_WEBHOOK_CONFIGURATIONS, VALIDATING_WEBHOOK_CONFIGURATIONS):
                webhooks = [{"name": f"{resource.plural}.example.com", **UNREACHABLE}]
                await server.loopback.create(resource, {"metadata": {"name": "a"}, "webhooks": webhooks})
            await server.feed.caught_up()
            creation = server.loopback.create(CONFIG_MAPS, {"metadata": {"name": "a", "namespace": "default"}})
            if called:
                with pytest.raises(InternalError, match=f'failed calling webhook "{called}'):
                    await creation
            else:
                await creation
        finally:
            await server.stop()

    run_virtual(main)
