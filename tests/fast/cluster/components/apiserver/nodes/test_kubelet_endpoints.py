"""The TLS context with which the apiserver connects to a kubelet."""

import ssl
from types import SimpleNamespace
from typing import cast

from k8sfromscratch.components.apiserver.nodes.kubelet import Kubelets
from k8sfromscratch.core.view import View

NODE = {
    "status": {
        "addresses": [{"type": "InternalIP", "address": "192.0.2.1"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
    }
}


def test_a_request_that_skips_the_verification_still_uses_tls() -> None:
    view = cast(View, SimpleNamespace(get=lambda resource, name: NODE))
    checked, unchecked = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    assert Kubelets(checked, unchecked).endpoint("a", view, unchecked=True).context is unchecked
    assert Kubelets(checked).endpoint("a", view, unchecked=True).context is checked
