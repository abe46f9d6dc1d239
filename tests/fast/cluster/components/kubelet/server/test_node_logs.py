"""Files below /var/log at the kubelet's path /logs/. `tests/real/provisioner/lab` reads journals."""

import asyncio
import os

import pytest

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.kubelet.server.node_logs import NodeLogs


@pytest.fixture
def directory(tmp_path):
    logs = tmp_path / "log"
    (logs / "apt").mkdir(parents=True)
    (logs / "apt" / "history.log").write_text("installed\n")
    (logs / "web.log").write_text("started\n")
    (tmp_path / "secret").write_text("secret\n")
    (logs / "link.log").symlink_to(tmp_path / "secret")
    return logs


def read(logs, path="", **query):
    async def main():
        response = await logs.answer(
            Request("GET", f"/logs/{path}", {name: [text] for name, text in query.items()}), path
        )
        body = response.body
        return body if isinstance(body, bytes) else b"".join([chunk async for chunk in body])

    return asyncio.run(main()).decode()


def test_files_and_directories(directory):
    logs = NodeLogs(has_queries=True, directory=directory)
    assert read(logs, "apt/history.log") == read(logs, query="/apt/history.log") == "installed\n"
    assert '<a href="apt/">apt/</a>\n' in read(logs)
    assert read(logs, "apt") == '<pre>\n<a href="history.log">history.log</a>\n</pre>\n'


def test_a_service_without_a_journal_may_have_a_file(directory):
    logs = NodeLogs(has_queries=True, directory=directory)
    assert read(logs, query="web") == "started\n"
    assert read(logs, query="db") == "\nlog not found for db\n"
    assert "try without specifying options" in read(logs, query="web", tailLines="1")


def test_the_journal_is_read_with_a_low_priority(directory, tmp_path, monkeypatch):
    program = tmp_path / "journalctl"
    program.write_text("#!/bin/sh\necho db.service\nnice\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}{os.pathsep}{os.environ['PATH']}")
    output = read(NodeLogs(has_queries=True, directory=directory), query="db")
    assert int(output.split()[1]) == min(os.nice(0) + 19, 19)


@pytest.mark.parametrize("path", ["missing", "link.log", "../secret", "apt/../../secret"])
def test_files_outside_the_log_directory_are_not_found(directory, path):
    for query in ({}, {"query": f"/{path}"}):
        with pytest.raises(ApiError) as caught:
            read(NodeLogs(has_queries=True, directory=directory), "" if query else path, **query)
        assert caught.value.http_code == 404


def test_disabled_logs_and_queries(directory):
    with pytest.raises(ApiError, match="logs endpoint is disabled"):
        read(NodeLogs(is_served=False, directory=directory))
    assert "apt/" in read(NodeLogs(directory=directory), query="web")
    with pytest.raises(ApiError, match="path not allowed in query mode"):
        read(NodeLogs(has_queries=True, directory=directory), "apt", query="web")
