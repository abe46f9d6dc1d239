"""The record of the last complete deployment in the API, from which a job without the keys computes a plan.

A dry run of an object needs the right to write it, and Helm's releases are Secrets. With either right, a job could get the
keys. It therefore reads only this Secret, which has a digest of each item of `history.inputs`, and the key of these digests.
A deployment writes it only if a user has the role `plan`.
"""

import base64
import gzip
import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass

from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.apply import apply
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.manifests.objects import MANAGER
from k8sfromscratch.provisioning.users.decisions.bindings import RECORD

FORMAT = 1
FIELD = "record.json.gz"


@dataclass(frozen=True)
class Published:
    cluster: str
    number: int
    description: str
    commit: str
    key: str
    items: Mapping[str, str]


def read_published(api: Api) -> Published | None:
    """Raises ProvisioningError, ApiFailure and OSError."""
    if (secret := api.get(RECORD)) is None:
        return None
    try:
        found = json.loads(gzip.decompress(base64.b64decode(secret["data"][FIELD])))
        if found.pop("format") > FORMAT:
            raise ValueError("a newer release has written it")
        return Published(**found)
    except (ValueError, KeyError, TypeError, EOFError, gzip.BadGzipFile) as error:
        raise ProvisioningError(
            f"the cluster's record of its last deployment cannot be read ({error}): use the release that has deployed"
            " it, or run `kfs cluster apply`",
            code=Code.STATE_DAMAGED,
        ) from error


def publish(api: Api, record: Published) -> None:
    """Raises ApiFailure and OSError."""
    text = json.dumps({"format": FORMAT, **asdict(record)}, sort_keys=True)
    data = {FIELD: base64.b64encode(gzip.compress(text.encode(), mtime=0)).decode()}
    if (api.get(RECORD) or {}).get("data") != data:
        apply(api, RECORD | {"data": data}, MANAGER)
