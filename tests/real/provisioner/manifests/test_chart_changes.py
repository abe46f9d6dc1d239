"""Changes of a chart that Helm alone rejects or leaves incomplete, and that the generated pairs do not contain."""

from pathlib import Path

import pytest

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.manifests.objects import run_program
from tests.support.checks.error_codes import naming
from tests.support.provisioner.manifests.manifest_data import UPGRADE, define, helm, write_definitions
from tests.support.provisioner.manifests.user_manifests import PODS, Site, build, site

__all__ = ["helm", "site"]

pytestmark = pytest.mark.usefixtures("helm")
GENERATED = """
{{- $old := lookup "v1" "Secret" .Release.Namespace "users" }}
apiVersion: v1
kind: Secret
metadata: {name: users}
type: {{ .Values.type }}
data:
  password: {{ if $old }}{{ $old.data.password }}{{ else }}{{ randAlpha 9 | b64enc }}{{ end }}
"""


def test_a_secret_with_a_generated_password_moves_but_is_not_replaced(site: Site) -> None:
    secret = build("Secret", "users")
    source = site.write_chart(values={"type": "Opaque"})
    (site.directory / "chart" / "templates" / "secret.yaml").write_text(GENERATED)
    site.deploy(source)
    data = site.api.get(secret)["data"]
    with pytest.raises(ProvisioningError, match=naming(Code.MANIFEST_IMMUTABLE, "Secret/users", "password")):
        site.deploy(source.model_copy(update={"values": {"type": "kubernetes.io/basic-auth"}}), prune=True)
    site.deploy(source.model_copy(update={"release": "renamed"}), prune=True)
    assert site.api.get(secret)["data"] == data


def test_definitions_follow_and_a_custom_resource_is_repaired(site: Site) -> None:
    """With only some of the definitions, Helm 4 installs without server-side apply, as Helm 3 always does."""
    chart = site.directory / "chart"
    widget = build("Widget", "w", "example.org/v1", size="1", color="red")
    tool = build("Tool", "t", "example.org/v1")
    definitions = [define("Widget", "size", "color"), define("Part")]
    sources = [site.write(definitions[0]), site.write_chart(widget)]
    write_definitions(chart, *definitions)
    site.deploy(*sources)
    site.api.request("PATCH", str(site.api.locate(widget)), {"color": "gray", "size": None})
    assert site.deploy(*sources) == [UPGRADE]
    assert site.api.get(widget).items() >= {"size": "1", "color": "red"}.items()

    site.write_chart(widget, tool)
    write_definitions(chart, *definitions, define("Tool"))
    assert site.deploy(*sources) == [UPGRADE] and site.has(tool)


def test_nothing_of_a_failed_upgrade_stays_and_a_rollback_still_works(site: Site) -> None:
    web = build("Deployment", "web", "apps/v1", spec=PODS)
    recreated = web | {"spec": PODS | {"strategy": {"type": "Recreate"}}}
    added = build("ConfigMap", "added")
    site.deploy(site.write_chart(web))
    kubeconfig = Path(site.cluster.kubeconfig)
    words = ("get", "manifest", "shop", "-n=shop", "--revision=1")
    first = run_program("helm", *words, kubeconfig=kubeconfig)
    with pytest.raises(ProvisioningError, match="Not_Valid"):
        site.deploy(site.write_chart(recreated, added, build("Ingress", "Not_Valid", "networking.k8s.io/v1")))
    assert site.has(added)
    site.deploy(site.write_chart(web))
    assert not site.has(added)
    assert site.api.get(web)["spec"]["strategy"]["type"] == "RollingUpdate"
    assert run_program("helm", *words, kubeconfig=kubeconfig) == first


def test_a_namespace_that_leaves_a_chart_stays_for_the_objects_of_a_file(site: Site) -> None:
    settings = build("ConfigMap", "settings")
    inside = build("ConfigMap", "inside", namespace="other")
    site.deploy(site.write_chart(settings, build("Namespace", "other")), site.write(inside))
    site.deploy(site.write_chart(settings), site.write(inside))
    assert site.has(build("Namespace", "other")) and site.has(inside)
