"""Programs that create workloads for their users."""

import json

import pytest

from tests.applications.application import MANIFESTS, START_S, Application, request, try_request
from tests.e2e.lab.workloads import web


@pytest.mark.application("luigi")
def test_luigi(app: Application) -> None:
    """Runs a task as a Job, reads its log and deletes it (pykube-ng)."""
    for phase in app.around_restart():
        output = app.run("deployment/luigi", "sh", "-c", f"luigi --module tasks Multiply --phase {phase} 2>&1")
        assert "product 42" in output, output
        assert "1 ran successfully" in output, output
        app.wait_until(lambda: not app.get("jobs")["items"])


@pytest.mark.application("argocd", "redis")
def test_argocd(app: Application) -> None:
    """Deploys a commit with server-side apply, prunes the previous one, and reverts a manual change (client-go)."""
    app.kubectl("apply", f"--filename={MANIFESTS / 'argocd-shop.yaml'}")
    app.wait_for_workloads()
    commit = "cd /tmp/shop && cat >web.json && git add . && git -c user.name=test -c user.email= commit -m change"
    for phase in app.around_restart():
        app.run("deployment/git", "sh", "-c", commit, stdin=json.dumps(web(phase, replicas=1)))
        app.kubectl("annotate", "--overwrite", "application/shop", "argocd.argoproj.io/refresh=hard")
        app.wait_for(f"deployment/{phase}", "create")
        app.wait_for(f"deployment/{phase}", "condition=Available")
        app.wait_for("application/shop", "jsonpath={.status.sync.status}=Synced")
        app.wait_for("application/shop", "jsonpath={.status.health.status}=Healthy")
    app.wait_for("deployment/before", "delete")
    app.kubectl("scale", "deployment/after", "--replicas=0")
    app.wait_for("deployment/after", "jsonpath={.spec.replicas}=1")


@pytest.mark.application("jupyterhub", chart_images=("iptables", "kube-scheduler"))
def test_jupyterhub(app: Application) -> None:
    """Starts and stops a user's server, reports its Events, and keeps its files (kubernetes_asyncio)."""
    url, token = f"http://{app.find_address('service/proxy-public')}", "token token-of-the-test"

    def call(method: str, path: str, body: object = None) -> str:
        return request(url + path, method, body, timeout_s=START_S, Authorization=token)

    app.wait_until(try_request, f"{url}/hub/api")
    call("POST", "/hub/api/users/ada")
    for phase in app.around_restart():
        call("POST", "/hub/api/users/ada/server")
        progress = call("GET", "/hub/api/users/ada/server/progress")
        assert '"ready": true' in progress, progress
        assert phase == "after" or "Successfully assigned" in progress, progress
        call("PUT", f"/user/ada/api/contents/{phase}", {"type": "file", "format": "text", "content": phase})
        assert json.loads(call("GET", "/user/ada/api/contents/before"))["content"] == "before"
        call("DELETE", "/hub/api/users/ada/server")
        app.wait_until(lambda: not json.loads(call("GET", "/hub/api/users/ada"))["servers"])
