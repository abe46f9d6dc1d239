"""Checks `--feature-gates` and `--runtime-config` of the apiserver, and `featureGates` of the kubelet.

The server has the features that a release has by default, and serves the stable versions of the API. Flags that request
this state are valid. `--runtime-config` can also turn on the resources of `api.schema.beta_versions`, and
`api/all=true` turns on all of them. All other values are rejected, because ignoring them would change the result of a test suite.
"""

from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api.resource import Resource

_GATES = Path(__file__).parent / "feature_gates.txt"
_RELEASE = KUBERNETES_VERSION.rpartition(".")[0]
_COMPONENT = "kube:"
"""Optional prefix of a gate."""
_STATES = {True: "on", False: "off"}
_STABLE = frozenset({"api/ga", "api/legacy"})
"""Stages whose versions are all served."""
_OPTIONAL = ("api/beta", "api/all")
"""Stages that turn on all of `api.schema.beta_versions`. The first one has priority."""


@cache
def load_feature_gates() -> Mapping[str, bool]:
    """Returns the default of each feature gate."""
    return {name: state == "on" for name, state in map(str.split, _GATES.read_text().splitlines())}


def check_feature_gates(gates: Mapping[str, bool]) -> None:
    """Raises ValueError if a gate is unknown, or if its value is not the default."""
    defaults = load_feature_gates()
    for name, value in gates.items():
        default = defaults.get(name.removeprefix(_COMPONENT))
        if default is None:
            raise ValueError(f"unrecognized feature gate: {name}")
        if value != default:
            raise ValueError(f"{name} cannot be {_STATES[value]}: the server has the default features of {_RELEASE}")


def check_runtime_config(config: Mapping[str, bool]) -> None:
    """Raises ValueError if an entry turns off a stable version, or turns on one that this server does not have.

    The keys are group versions (`apps/v1`), their resources (`apps/v1/deployments`), or stages (`api/beta`).
    """
    from k8sfromscratch.api import registry
    from k8sfromscratch.api.schema import beta_versions

    served, optional = _list_keys(registry.RESOURCES) | _STABLE, _list_keys(beta_versions.RESOURCES)
    for key, value in config.items():
        if key in optional or (value and key in _OPTIONAL):
            continue
        is_served = key in served
        if not is_served and key != "api/all" and "alpha" not in key and "beta" not in key:
            raise ValueError(f"{key} is not served")
        if key == "api/all" or value != is_served:
            raise ValueError(
                f"{key} cannot be {_STATES[value]}: the server has all stable versions, and of the others only"
                f" {beta_versions.V1BETA2} and {beta_versions.V1BETA1}"
            )


def select_betas(config: Mapping[str, bool]) -> tuple[Resource, ...]:
    """Returns the resources of beta versions that a valid `--runtime-config` turns on.

    An entry for a resource has priority over that for its version, and this one over that for a stage.
    """
    from k8sfromscratch.api.schema.beta_versions import RESOURCES

    is_on = next((config[stage] for stage in _OPTIONAL if stage in config), False)
    return tuple(
        resource
        for resource in RESOURCES
        if config.get(f"{resource.api_version}/{resource.plural}", config.get(resource.api_version, is_on))
    )


def _list_keys(resources: Iterable[Resource]) -> frozenset[str]:
    return frozenset(key for of in resources for key in (of.api_version, f"{of.api_version}/{of.plural}"))
