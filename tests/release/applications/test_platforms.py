"""Programs that create workloads for their users."""

import json

import pytest

from tests.support.applications.application import MANIFESTS, START_S, Application, request, try_request
from tests.support.provisioner.lab.workloads import web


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


@pytest.mark.application("dask")
def test_dask_operator(app: Application) -> None:
    """Creates a cluster from a custom resource, scales it, and computes on it (kopf, kr8s)."""
    compute = (
        "import sys, distributed; client = distributed.Client('sums-scheduler:8786');"
        "client.wait_for_workers(int(sys.argv[1])); print(client.submit(sum, range(1000)).result())"
    )
    app.kubectl("apply", f"--filename={MANIFESTS / 'dask-cluster.yaml'}")
    try:
        app.wait_for("daskworkergroup/sums-default", "create")
        app.wait_for("deployment/sums-scheduler", "condition=Available")  # two handlers race for the cluster's phase
        for workers, _ in enumerate(app.around_restart(), 1):
            app.kubectl("scale", "daskworkergroup/sums-default", f"--replicas={workers}")
            assert app.run("deployment/operator", "python3", "-c", compute, str(workers)) == "499500\n"
    finally:
        app.delete_all("daskclusters,daskworkergroups")  # only the operator removes their finalizers


@pytest.mark.application("airflow")
def test_airflow(app: Application) -> None:
    """Runs two tasks as pods with `airflow dags test`, and reads their logs and results (official Python client)."""
    app.run("deployment/airflow", "airflow", "db", "migrate")
    for _ in app.around_restart():
        output = app.run("deployment/airflow", "sh", "-c", "airflow dags test product 2>&1")
        assert "product 42" in output, output


@pytest.mark.application("spark")
def test_spark(app: Application) -> None:
    """Submits a job with the administrator's kubeconfig, shuffles on a claim, and replaces an executor (fabric8)."""
    kubeconfig = app.lab.kubectl("config", "view", "--flatten", "--minify", "--output=json")
    server = json.loads(kubeconfig)["clusters"][0]["cluster"]["server"]
    submit = f"spark-submit --master k8s://{server} --properties-file /job/spark.conf local:///job/job.py"
    app.run("deployment/submitter", "sh", "-c", f"cat >$KUBECONFIG && {submit}", stdin=kubeconfig)
    app.wait_for("pod/driver", "condition=Ready")
    for phase in app.around_restart():
        if phase == "after":
            (executor,) = app.pods("spark-role=executor")
            app.kubectl("delete", "pod", executor["metadata"]["name"])
        app.run("driver", "touch", f"/tmp/{phase}")
        app.wait_until(lambda line: line in app.kubectl("logs", "driver"), f"{phase} [(0, 249500), (1, 250000)]")
    app.wait_for("pod/driver", "jsonpath={.status.phase}=Succeeded")


@pytest.mark.application("ansible")
def test_ansible(app: Application) -> None:
    """Deploys, scales and rolls back, and copies 3 MiB to a pod and back (kubernetes.core, official Python client)."""
    for phase in app.around_restart():
        app.run("deployment/ansible", "ansible-playbook", "/playbook/site.yaml", f"--extra-vars=phase={phase}")
