"""Pulls images from registries (OCI distribution specification).

    GET /v2/library/busybox/manifests/latest      which configuration and layers the image has
    GET /v2/library/busybox/blobs/sha256:…        one of them

A registry that needs authentication answers 401 and names the method: a password with each request (Basic), or a token
that another server provides (Bearer).

The author of a pod chooses the registry. So `documents` checks all its digests, and `_parse_url` all its URLs.
"""

import base64
import hashlib
import re
import socket
import tempfile
import urllib.error
import urllib.request
from collections.abc import Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from http.client import HTTPException, HTTPResponse
from pathlib import Path
from typing import IO, Any, NamedTuple
from urllib.parse import SplitResult, urlencode, urlsplit

from k8sfromscratch import __version__
from k8sfromscratch.component_base.tls.lenient import create_default_context
from k8sfromscratch.core.images.names import ImageName, parse_image_name
from k8sfromscratch.native_runtime.documents import (
    INDEX_DEPTH_MAX,
    INDEX_TYPES,
    Descriptor,
    Digest,
    Index,
    InvalidDocument,
    Manifest,
    parse_configuration,
    parse_manifest,
    parse_object,
)
from k8sfromscratch.native_runtime.images import ARCHITECTURE, ImageError, ImageStore, Layer, StoredImage
from k8sfromscratch.native_runtime.registry_servers import RegistryServer, find_servers

TIMEOUT_S = 60.0
CHUNK_BYTES = 1 << 20
DOCUMENT_BYTES_MAX = 16 << 20
"""Maximum size of a manifest, a configuration and a token."""
_MANIFESTS = ("application/vnd.oci.image.manifest.v1+json", "application/vnd.docker.distribution.manifest.v2+json")
_PARAMETER = re.compile(r'\b(\w+)="([^"]*)"')
"""Without the boundary, the search would begin again at each letter of a long word."""
Origin = tuple[str, str]
"""The scheme of a URL, and its host with the port."""
CHALLENGES_MAX = 3
"""The number of servers in one chain of redirects that can ask for a token."""


class Credentials(NamedTuple):
    username: str
    password: str


def pull_image(store: ImageStore, name: str, credentials: Credentials | None = None) -> StoredImage:
    """Stores an image. Does not download layers that the store has. Raises ImageError."""
    try:
        image = parse_image_name(name)
    except ValueError as error:
        raise ImageError(str(error)) from error
    failures = []
    for server in find_servers(image.host):
        try:
            return _pull_from(_Registry(image, server, credentials), store, image)
        except ImageError as error:
            failures.append(str(error))
        except (ValueError, OverflowError) as error:  # InvalidDocument, or urllib rejects a header of the server
            failures.append(f"failed to pull and unpack image {str(image)!r}: {error}")
    raise ImageError("; ".join(dict.fromkeys(failures)))


def _pull_from(registry: "_Registry", store: ImageStore, image: ImageName) -> StoredImage:
    manifest_digest, manifest = registry.find_manifest()
    with registry.download(Descriptor(manifest.config, DOCUMENT_BYTES_MAX), store.root) as stream:
        config = stream.read()
    diff_ids = parse_configuration(config).diff_ids
    if len(diff_ids) != len(manifest.layers):
        raise InvalidDocument(f"the manifest has {len(manifest.layers)} layers instead of {len(diff_ids)}")
    layers = [
        Layer(diff_id, blob.size_bytes, partial(registry.download, blob, store.root))
        for diff_id, blob in zip(diff_ids, manifest.layers, strict=True)
    ]
    return store.add(str(image), manifest_digest, config, layers)


def _parse_url(text: str, field: str, schemes: Collection[str] = ("https", "http")) -> SplitResult:
    """Checks a URL that a server has sent. Raises InvalidDocument."""
    with suppress(ValueError):
        url = urlsplit(text)
        if url.scheme in schemes and url.hostname and url.port != 0 and "@" not in url.netloc:
            return url
    raise InvalidDocument(f"{field} must be a URL with {' or '.join(schemes)} and a host, not {text!r:.100}")


def _find_origin(url: str) -> Origin:
    return urlsplit(url)[:2]


class _Redirects(urllib.request.HTTPRedirectHandler):
    """urllib's own handler also follows redirects to FTP, and reads their bodies of any size into memory."""

    def __init__(self) -> None:
        self.authorizations: dict[Origin, str] = {}
        """What the targets of redirects have asked for. No header follows a redirect from one server to another."""

    def redirect_request(self, req: Any, fp: Any, code: int, msg: str, headers: Any, newurl: str) -> Any:
        fp.close()
        _parse_url(newurl, "the target of a redirect")
        request = super().redirect_request(req, fp, code, msg, headers, newurl)
        if request is not None and (authorization := self.authorizations.get(_find_origin(newurl))):
            request.add_unredirected_header("Authorization", authorization)
        return request


class _Registry:
    """Methods raise ImageError, or ValueError if the server sends something that is not valid."""

    def __init__(self, image: ImageName, server: RegistryServer, credentials: Credentials | None) -> None:
        self._name, self._authorization = image, ""
        self._credentials = None if server.is_mirror else credentials
        self._url = f"{server.url}/{image.path}"
        self._query = f"?ns={image.host}" if server.is_mirror else ""
        """A mirror can have images of several registries. The parameter `ns` selects one."""
        self._redirects = _Redirects()
        self._opener = urllib.request.OpenerDirector()
        """Has no handlers for files and FTP, unlike urllib's default."""
        self._opener.addheaders = [("User-Agent", f"k8sfromscratch/{__version__}")]  # some servers reject urllib's
        for handler in (
            urllib.request.ProxyHandler({} if server.url.startswith("http:") else None),
            urllib.request.HTTPHandler(),
            urllib.request.HTTPSHandler(context=server.context or create_default_context()),
            urllib.request.UnknownHandler(),
            urllib.request.HTTPDefaultErrorHandler(),
            urllib.request.HTTPErrorProcessor(),
            self._redirects,
        ):
            self._opener.add_handler(handler)

    def find_manifest(self) -> tuple[Digest, Manifest]:
        """Returns the digest to which the image's name refers, and the manifest for this machine's architecture."""
        digest, found = self._read_manifest(Digest(self._name.digest) if self._name.digest else self._name.tag)
        for _ in range(INDEX_DEPTH_MAX):
            if isinstance(found, Manifest):
                return digest, found
            if (inner := found.manifests.get(f"linux/{ARCHITECTURE}")) is None:
                raise ImageError(f"{self._name} has no image for linux/{ARCHITECTURE}")
            _, found = self._read_manifest(inner)
        raise InvalidDocument(f"the image has {INDEX_DEPTH_MAX} or more levels of indexes")

    def _read_manifest(self, reference: Digest | str) -> tuple[Digest, Manifest | Index]:
        with self._get(f"{self._url}/manifests/{reference}{self._query}") as response:
            content = _read_document(response)
        digest = Digest.of(content)
        if isinstance(reference, Digest) and reference != digest:
            raise ImageError(f"{self._name}: the content of {reference} does not match its digest")
        return digest, parse_manifest(content)

    def download(self, blob: Descriptor, directory: Path) -> IO[bytes]:
        """Returns a temporary file. Raises ImageError if it has another digest, or is larger than the descriptor.

        The file is in `directory`, because /tmp can be in memory.
        """
        with ExitStack() as on_error:
            file, found = on_error.enter_context(tempfile.TemporaryFile(dir=directory)), hashlib.sha256()
            with self._get(f"{self._url}/blobs/{blob.digest}{self._query}") as response:
                for chunk in _read_chunks(response):
                    if file.tell() + len(chunk) > blob.size_bytes:
                        raise ImageError(f"{self._name}: {blob.digest} has more than {blob.size_bytes} bytes")
                    found.update(chunk)
                    file.write(chunk)
            if blob.digest.hex != found.hexdigest():
                raise ImageError(f"{self._name}: the content of {blob.digest} does not match its digest")
            file.seek(0)
            on_error.pop_all()
            return file

    @contextmanager
    def _get(self, url: str) -> Iterator[Any]:
        """Yields the response. Sends the request again with credentials if the registry requires them."""
        try:
            with self._open_authorized(url) as response:
                yield response
        except (OSError, HTTPException) as error:
            raise self._convert(url, error) from error

    def _open_authorized(self, url: str) -> Any:
        """Answers one challenge of the registry, and one of each target of its redirects."""
        answered: set[str | Origin] = set()
        while True:
            try:
                return self._open(url, self._authorization)
            except urllib.error.HTTPError as error:
                asker = url if error.url == url else _find_origin(error.url)
                if error.code != 401 or asker in answered or len(answered) == CHALLENGES_MAX:
                    raise
                error.close()
                answered.add(asker)
                authorization = self._authorize(error.headers.get("WWW-Authenticate", ""), error.url)
                if isinstance(asker, str):
                    self._authorization = authorization
                else:
                    self._redirects.authorizations[asker] = authorization

    def _open(self, url: str, authorization: str) -> Any:
        request = urllib.request.Request(url, headers={"Accept": ", ".join((*_MANIFESTS, *INDEX_TYPES))})
        if authorization:
            # A registry may redirect to another server, which must not receive the password.
            request.add_unredirected_header("Authorization", authorization)
        return self._opener.open(request, timeout=TIMEOUT_S)

    def _authorize(self, challenge: str, asker: str = "") -> str:
        """Returns the header Authorization for the URL `asker`, by default for the registry.

        Another server gets only an anonymous token, because it must not choose the receiver of the password.
        """
        method, _, rest = challenge.partition(" ")
        is_registry = _find_origin(asker or self._url) == _find_origin(self._url)
        basic = ""
        if self._credentials is not None and is_registry:
            basic = "Basic " + base64.b64encode(":".join(self._credentials).encode()).decode()
        if method.lower() != "bearer":
            return basic
        parameters: Mapping[str, str] = dict(_PARAMETER.findall(rest))
        # The registry receives the token. With plain HTTP, it could read that of any service that the node reaches.
        schemes = ("https",) if self._url.startswith("https:") or asker.startswith("https:") else ("https", "http")
        realm = _parse_url(parameters.get("realm", ""), "the realm of the token", schemes)
        scope = f"repository:{self._name.path}:pull"
        if not is_registry:  # the image can have another path there
            scope = parameters.get("scope", scope)
        wanted = urlencode({"service": parameters.get("service", ""), "scope": scope})
        url = realm._replace(query=f"{realm.query}&{wanted}".lstrip("&"), fragment="").geturl()
        with self._open(url, basic) as response:
            content = _read_document(response)
        with suppress(InvalidDocument):  # its message would show the answer to the pod's owner
            answer = parse_object(content, "the answer")
            token = answer.get("token") or answer.get("access_token")
            if isinstance(token, str) and token.isascii() and token.isprintable():
                return f"Bearer {token}"
        raise InvalidDocument(f"the answer of {realm.netloc} contains no valid token")

    def _convert(self, url: str, error: OSError | HTTPException) -> ImageError:
        """Returns an error with the words of containerd, which users search for."""
        if isinstance(error, urllib.error.HTTPError):
            error.close()
            reason = f"unexpected status from GET request to {url}: {error.code} {error.reason}"
            if error.code == 404:
                reason = f"{self._name}: not found"
        else:
            reason = f"Get {url}: {_describe(getattr(error, 'reason', error))}"
        return ImageError(f"failed to pull and unpack image {str(self._name)!r}: {reason}")


def _read_chunks(response: HTTPResponse) -> Iterator[bytes]:
    """Yields the body in parts of a limited size."""
    buffer = memoryview(bytearray(CHUNK_BYTES))
    while size_bytes := response.readinto(buffer):
        yield bytes(buffer[:size_bytes])


def _read_document(response: HTTPResponse) -> bytes:
    content = bytearray()
    for chunk in _read_chunks(response):
        content += chunk
        if len(content) > DOCUMENT_BYTES_MAX:
            raise InvalidDocument(f"a document has more than {DOCUMENT_BYTES_MAX} bytes")
    return bytes(content)


def _describe(cause: object) -> str:
    match cause:
        case socket.gaierror():
            return "dial tcp: lookup: no such host"
        case HTTPException():
            return f"malformed HTTP response ({type(cause).__name__})"
        case TimeoutError():
            return "i/o timeout"
        case OSError(strerror=str(text)):
            return text.lower()
    return str(cause)
