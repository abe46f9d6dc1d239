"""Images from a registry that requires a password."""

import json
from base64 import b64encode
from dataclasses import replace

import pytest

from k8sfromscratch.api.registry import SECRETS
from k8sfromscratch.components.kubelet.images.decisions.credential_providers import Provider
from tests.support.runtimes.image_registry import serve_image

UNAUTHORIZED = ("no basic auth credentials", "401 Unauthorized")
"""What a runtime reports if the registry requires credentials. Docker and containerd 2 use the first text."""
PASSWORD = b64encode(b"reader:word").decode()


@pytest.mark.parametrize("kind", ["dockerconfigjson", "dockercfg"])
def test_an_image_is_pulled_with_the_pods_secrets(run_story, containerd, kind):
    async def story(cluster):
        async with serve_image(containerd.base / "image.tar", PASSWORD) as address:
            auths = {address: {"auth": PASSWORD}}
            content = auths if kind == "dockercfg" else {"auths": auths}
            body = {
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": {"name": "registry", "namespace": "default"},
                "type": f"kubernetes.io/{kind}",
            }
            await cluster.client.create(SECRETS, {**body, "stringData": {f".{kind}": json.dumps(content)}})
            container = {"name": "app", "image": f"{address}/app:1", "imagePullPolicy": "Always"}
            await cluster.create("without", container, imagePullSecrets=[{"name": "absent"}])
            await cluster.event_with("without", "FailedToRetrieveImagePullSecret", "(absent)")
            await cluster.event_with("without", "Failed", *UNAUTHORIZED)
            await cluster.create("with", container, imagePullSecrets=[{"name": "absent"}, {"name": "registry"}])
            await cluster.running("with")

            # The image is on the node now, but only for pods with these credentials.
            await cluster.stop_kubelet()
            await cluster.start_kubelet()
            present, never = ({**container, "imagePullPolicy": policy} for policy in ("IfNotPresent", "Never"))
            await cluster.create("another", present, imagePullSecrets=[{"name": "registry"}])
            await cluster.create("stranger", present)
            await cluster.create("never", never)
            await cluster.running("another")
            await cluster.event_with("another", "Pulled", "already present on machine and can be accessed by the pod")
            await cluster.event_with("stranger", "Failed", *UNAUTHORIZED)
            await cluster.event_with("never", "ErrImageNeverPull", "does not have the proper credentials")

    run_story(story)


def test_credentials_of_the_node(run_story, containerd, tmp_path):
    """A credential provider and the node's config.json have credentials for all pods."""
    (tmp_path / "bin").mkdir()
    program = tmp_path / "bin" / "provider"
    program.write_text('#!/bin/sh\ncat >> "$LOG"; cat "$ANSWER"\n')
    program.chmod(0o755)

    async def story(cluster):
        async with serve_image(containerd.base / "image.tar", PASSWORD) as address:
            answer = {
                "apiVersion": "credentialprovider.kubelet.k8s.io/v1",
                "kind": "CredentialProviderResponse",
                "cacheKeyType": "Registry",
                "auth": {address: {"username": "reader", "password": "word"}},
            }
            (tmp_path / "answer").write_text(json.dumps(answer))
            provider = Provider(
                "provider",
                answer["apiVersion"],
                (address,),
                cache_s=60,
                environment={"LOG": f"{tmp_path}/log", "ANSWER": f"{tmp_path}/answer"},
            )
            await cluster.stop_kubelet()
            without = cluster.options
            cluster.options = replace(without, credential_providers=(provider,), credential_directory=tmp_path / "bin")
            await cluster.start_kubelet()
            await cluster.create("one", {"name": "app", "image": f"{address}/one:1"})
            await cluster.create("two", {"name": "app", "image": f"{address}/two:1"})
            await cluster.running("one")
            await cluster.running("two")
            assert (tmp_path / "log").read_text().count("CredentialProviderRequest") == 1, "the answer is cached"

            await cluster.stop_kubelet()
            cluster.options = without
            (without.root / "config.json").write_text(json.dumps({"auths": {address: {"auth": PASSWORD}}}))
            await cluster.start_kubelet()
            await cluster.create("three", {"name": "app", "image": f"{address}/three:1"})
            await cluster.running("three")

    run_story(story)
