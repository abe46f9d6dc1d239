"""Builds the files of volumes that get their content from API objects: configMap, secret, downwardAPI and projected.

The caller reads the objects that `volume_references` returns, and requests the tokens that `token_requests` returns.
`VolumeBuilder` builds the files, and the kubelet writes them atomically. Volumes of the types emptyDir and
hostPath are directories, and drivers or administrators provide those of MOUNTED. `volume_type` rejects all other types.
"""

import json
import math
import posixpath
import re
from base64 import b64decode
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import field
from textwrap import wrap

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.pods.spec import find_container, init_containers, regular_containers
from k8sfromscratch.common.records import record
from k8sfromscratch.core.containers.environment import ConfigError, Reference, field_value, resource_value

FROM_OBJECTS = ("configMap", "secret", "projected", "downwardAPI")
MOUNTED = ("persistentVolumeClaim", "ephemeral", "csi", "nfs")
SUPPORTED = ("emptyDir", "hostPath", *FROM_OBJECTS, *MOUNTED)
PATH_CHARACTERS_MAX = 4096
"""The limit of the kernel and of upstream's AtomicWriter."""
PAGE_BYTES = 4096
DEFAULT_MODE = 0o644
TOKEN_EXPIRATION_S = 3600
_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----(.*?)-----END CERTIFICATE-----", re.DOTALL)


@record
class File:
    content: bytes
    mode: int
    uid: int | None = None
    """The owner, or None for root."""


@record
class TokenRequest:
    """A request for a service account token. If `audience` is empty, the token is for the apiserver."""

    audience: str
    expiration_s: int


@record
class TrustReference:
    """The ClusterTrustBundle with this name, or all of a signer that the label selector (as JSON) selects."""

    name: str = ""
    signer: str = ""
    selector: str = "null"


@record
class Credentials:
    """A private key and its certificate chain, both in PEM format."""

    key: bytes
    certificates: bytes


@record
class VolumeSources:
    """The objects, tokens and certificates from which the files are built.

    `trust_bundles` contains the selected bundles. `credentials` has the position of their source in the volume as key.
    """

    config_maps: Mapping[str, Object] = field(default_factory=dict)
    secrets: Mapping[str, Object] = field(default_factory=dict)
    tokens: Mapping[TokenRequest, str] = field(default_factory=dict)
    trust_bundles: Mapping[TrustReference, Sequence[Object]] = field(default_factory=dict)
    credentials: Mapping[int, Credentials] = field(default_factory=dict)
    pod_ips: tuple[str, ...] = ()
    host_ips: tuple[str, ...] = ()
    node_allocatable: Mapping[str, str] = field(default_factory=dict)


Files = Iterable[tuple[str, File]]
"""Paths and files. Each is built only when it is read, so that the limit of their size applies early."""


def volume_type(volume: Object) -> str:
    """Returns the type of a volume, such as `configMap`.

    The default is emptyDir. Raises ConfigError for an unsupported type.
    """
    kinds = [key for key in volume if key != "name"]
    kind = kinds[0] if kinds else "emptyDir"
    if kind not in SUPPORTED:
        raise ConfigError(
            f"volume {volume['name']!r}: volumes of type {kind} are not supported (supported: {', '.join(SUPPORTED)})"
        )
    return kind


def volume_references(volume: Object) -> list[Reference]:
    """Returns the ConfigMaps and Secrets that a volume refers to."""
    return [reference for kind, source in list_sources(volume) for reference in source_references(kind, source)]


def source_references(kind: str, source: Object) -> list[Reference]:
    """Does the same for one source. It refers to at most one object."""
    if kind == "configMap":
        return [Reference("ConfigMap", source.get("name", ""), bool(source.get("optional")))]
    if kind == "secret":
        return [Reference("Secret", source.get("secretName") or source.get("name", ""), bool(source.get("optional")))]
    return []


def token_requests(volume: Object) -> list[TokenRequest]:
    return [_token_request(source) for kind, source in list_sources(volume) if kind == "serviceAccountToken"]


def trust_references(volume: Object) -> list[TrustReference]:
    return [_trust_reference(source) for kind, source in list_sources(volume) if kind == "clusterTrustBundle"]


def certificate_sources(volume: Object) -> list[tuple[int, Object]]:
    """Returns the sources of the type podCertificate with their positions in the volume."""
    return [(i, source) for i, (kind, source) in enumerate(list_sources(volume)) if kind == "podCertificate"]


def build_volume_files(pod: Object, volume: Object, sources: VolumeSources) -> dict[str, File]:
    """Returns the files of a volume by relative path. Raises ConfigError."""
    builder = VolumeBuilder(pod, volume)
    for position, (kind, source) in enumerate(list_sources(volume)):
        builder.add(position, kind, source, sources)
    return builder.files


class VolumeBuilder:
    """Builds the files of a volume from one source at a time, so that the caller holds only one object.

    Files of the same key or field share their content. A volume that names a large key thousands of times therefore
    needs much room on the disk, but little memory.
    """

    def __init__(self, pod: Object, volume: Object, bytes_max: float = math.inf) -> None:
        self.files: dict[str, File] = {}
        """By relative path."""
        self.size_bytes = 0
        """The sum of `measure_file`."""
        self.inodes = 0
        """The files and their directories. A directory counts once for each of its files."""
        self._pod, self._name, self._bytes_max = pod, volume["name"], bytes_max
        self._replaced_bytes = 0
        default_mode = (volume.get(volume_type(volume)) or {}).get("defaultMode")
        self._mode = DEFAULT_MODE if default_mode is None else int(default_mode)
        self._own_mode, self._uid = _choose_owner(pod, self._mode)

    def add(self, position: int, kind: str, source: Object, sources: VolumeSources) -> None:
        """Adds the files of an entry of `list_sources`.

        Raises ConfigError if a required object does not exist, if a path is outside of the volume, or if the files
        exceed `bytes_max`.
        """
        for written, file in self._list_files(position, kind, source, sources):
            if len(written) > PATH_CHARACTERS_MAX:
                raise ConfigError(f"invalid path: must be less than or equal to {PATH_CHARACTERS_MAX} characters")
            path = posixpath.normpath(written)
            if path.startswith(("/", "..")) or ".." in written.split("/"):
                raise ConfigError(f"volume {self._name!r}: path {written!r} must stay within the volume")
            replaced_bytes = measure_file(path, len(self.files[path].content)) if path in self.files else 0
            self._replaced_bytes += replaced_bytes
            self.size_bytes += measure_file(path, len(file.content)) - replaced_bytes
            self.inodes += 1 + path.count("/")
            if self.size_bytes + self._replaced_bytes > self._bytes_max:
                raise ConfigError(f"volume {self._name!r}: its files need more than {int(self._bytes_max) >> 20} MiB")
            self.files[path] = file

    def _list_files(self, position: int, kind: str, source: Object, sources: VolumeSources) -> Files:
        pod, mode, own_mode, uid = self._pod, self._mode, self._own_mode, self._uid
        match kind:
            case "configMap":
                return _from_config_map(pod, source, sources, mode)
            case "secret":
                return _from_secret(pod, source, sources, mode)
            case "downwardAPI":
                return _from_downward(pod, source, sources, mode)
            case "serviceAccountToken":
                return [(source["path"], File(sources.tokens[_token_request(source)].encode(), own_mode, uid))]
            case "clusterTrustBundle":
                return [(source["path"], File(_trust_anchors(source, sources), own_mode, uid))]
            case "podCertificate":
                return _from_credentials(source, sources.credentials[position], own_mode, uid).items()
        raise ConfigError(f"volume {self._name!r}: a projected source of type {kind} is not supported")


def measure_file(path: str, content_bytes: int) -> int:
    """Returns the bytes that a file needs. It and each directory of its path count with one more page."""
    return content_bytes + PAGE_BYTES * (1 + path.count("/"))


def list_sources(volume: Object) -> Iterator[tuple[str, Object]]:
    """Yields the sources of a volume. Only a projected volume can have more than one."""
    if volume.get("projected") is not None:
        for source in volume["projected"].get("sources") or []:
            for kind, body in source.items():
                yield kind, body or {}
        return
    for kind in ("configMap", "secret", "downwardAPI"):
        if volume.get(kind) is not None:
            yield kind, volume[kind]


def _token_request(source: Object) -> TokenRequest:
    return TokenRequest(source.get("audience") or "", int(source.get("expirationSeconds") or TOKEN_EXPIRATION_S))


def _trust_reference(source: Object) -> TrustReference:
    selector = json.dumps(source.get("labelSelector"), sort_keys=True)
    return TrustReference(source.get("name") or "", source.get("signerName") or "", selector)


def _trust_anchors(source: Object, sources: VolumeSources) -> bytes:
    """Returns the certificates of all selected bundles, each once."""
    reference = _trust_reference(source)
    bundles = sources.trust_bundles.get(reference) or ()
    if not bundles and not source.get("optional"):
        if reference.name:
            raise ConfigError(f'clustertrustbundle "{reference.name}" not found')
        raise ConfigError("combination of signerName and labelSelector matched zero ClusterTrustBundles")
    anchors = {
        "".join(body.split())
        for bundle in bundles
        for body in _CERTIFICATE.findall(spec_of(bundle).get("trustBundle") or "")
    }
    return "".join(
        "-----BEGIN CERTIFICATE-----\n" + "\n".join(wrap(anchor, 64)) + "\n-----END CERTIFICATE-----\n"
        for anchor in sorted(anchors)
    ).encode()


def _from_credentials(source: Object, credentials: Credentials, mode: int, uid: int | None) -> dict[str, File]:
    contents = {
        "credentialBundlePath": credentials.key + credentials.certificates,
        "keyPath": credentials.key,
        "certificateChainPath": credentials.certificates,
    }
    return {source[key]: File(content, mode, uid) for key, content in contents.items() if source.get(key)}


def _from_config_map(pod: Object, source: Object, sources: VolumeSources, mode: int) -> Files:
    name = source.get("name", "")
    found = sources.config_maps.get(name)
    if found is None:
        return _handle_missing("configmap", name, source)
    label = f"configmap {pod['metadata']['namespace']}/{name}"
    return _select(label, found.get("data") or {}, found.get("binaryData") or {}, source, mode)


def _from_secret(pod: Object, source: Object, sources: VolumeSources, mode: int) -> Files:
    name = source.get("secretName") or source.get("name", "")
    found = sources.secrets.get(name)
    if found is None:
        return _handle_missing("secret", name, source)
    return _select(f"secret {pod['metadata']['namespace']}/{name}", {}, found.get("data") or {}, source, mode)


def _handle_missing(kind: str, name: str, source: Object) -> Files:
    if source.get("optional"):
        return ()
    raise ConfigError(f'{kind} "{name}" not found')


def _select(label: str, texts: Mapping[str, str], encoded: Mapping[str, str], source: Object, mode: int) -> Files:
    """Yields a file for each key, or for each entry of `items`, which also contains the path. `encoded` is in base64."""
    contents: dict[str, bytes] = {}
    for item in source.get("items") or ({"key": key, "path": key} for key in (*texts, *encoded)):
        key = item["key"]
        if key in encoded or key in texts:
            if key not in contents:
                contents[key] = b64decode(encoded[key]) if key in encoded else str(texts[key]).encode()
            yield item["path"], File(contents[key], _mode(item, mode))
        elif not source.get("optional"):
            raise ConfigError(f"{label}: references non-existent key: {key}")


def _from_downward(pod: Object, source: Object, sources: VolumeSources, mode: int) -> Files:
    fields: dict[str, bytes] = {}
    for item in source.get("items") or []:
        if item.get("fieldRef"):
            path = item["fieldRef"].get("fieldPath", "")
            if path not in fields:
                fields[path] = field_value(pod, path, sources.pod_ips, sources.host_ips).encode()
            content = fields[path]
        else:
            ref = item.get("resourceFieldRef") or {}
            container = find_container(pod, ref.get("containerName", ""))
            if container is None:
                raise ConfigError(
                    f"container {ref.get('containerName', '')!r} not found in pod {pod['metadata']['name']}"
                )
            content = resource_value(pod, container, ref, sources.node_allocatable).encode()
        yield item["path"], File(content, _mode(item, mode))


def _choose_owner(pod: Object, mode: int) -> tuple[int, int | None]:
    """Returns the mode and the owner of files that identify the pod.

    If all containers run as the same user, only this user can read them. The group of `fsGroup` can read them too.
    """
    security = pod["spec"].get("securityContext") or {}
    users = {
        (container.get("securityContext") or {}).get("runAsUser", security.get("runAsUser"))
        for container in (*init_containers(pod), *regular_containers(pod))
    }
    uid = users.pop() if len(users) == 1 else None
    return (mode if uid is None and security.get("fsGroup") is None else 0o600), uid


def _mode(item: Object, default: int) -> int:
    return default if item.get("mode") is None else int(item["mode"])
