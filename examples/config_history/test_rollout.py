"""Changes only a ConfigMap, and finds new pods that read the new value."""

from pathlib import Path

MANIFEST = Path(__file__).with_name("web.yaml").read_text()


def test_a_changed_value_is_rolled_out(kfs_cluster, kfs_namespace):
    def roll_out(manifest):
        """Returns the greetings that the pods read."""
        kfs_cluster.apply(manifest, namespace=kfs_namespace)
        kfs_cluster.advance(seconds=20)
        pods = kfs_cluster.list("pods", namespace=kfs_namespace)
        copies = [pod["spec"]["containers"][0]["envFrom"][0]["configMapRef"]["name"] for pod in pods]
        return [kfs_cluster.get(f"configmap/{name}", namespace=kfs_namespace)["data"]["GREETING"] for name in copies]

    assert roll_out(MANIFEST) == ["hello"] * 3
    assert roll_out(MANIFEST.replace("hello", "salut")) == ["salut"] * 3
