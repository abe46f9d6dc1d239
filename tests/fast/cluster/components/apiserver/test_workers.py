"""kube-apiserver with `--workers=2`, as processes with our etcd."""

import asyncio

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.apiserver import app
from k8sfromscratch.components.apiserver.config import ApiServerFlags


def test_workers_are_rejected_if_they_cannot_work() -> None:
    words = ["--etcd-servers=http://127.0.0.1:1", "--workers=2"]
    with pytest.raises(FlagError, match="name a file"):
        ApiServerFlags.parse([*words, "--audit-log-path=-"])
    with pytest.raises(StartError, match="shares its process"):
        asyncio.run(app.run(ApiServerFlags.parse(words), Env()))
