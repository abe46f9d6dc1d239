"""Downloads files on the control host. `http_proxy` and this host's CAs apply.

A request that gets no connection, or a status such as 503, is repeated after growing pauses, or after `Retry-After`.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache, partial
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import urlsplit
from urllib.request import url2pathname

from k8sfromscratch import __version__
from k8sfromscratch.component_base.tls.lenient import create_default_context

if TYPE_CHECKING:
    import requests

CONNECT_S = 15
SILENCE_S = 60
RETRIES = 4
"""The pauses between them are 0, 2, 4 and 8 s."""
SILENT_RETRIES = 2
"""A server that does not respond costs a whole time limit for each attempt."""
PAUSE_S = 1
RETRY_AFTER_MAX_S = 60
TEMPORARY_STATUSES = (408, 429, 500, 502, 503, 504)
CONNECTIONS = 4
CHUNK_BYTES = 1 << 18


class Download(NamedTuple):
    size_bytes: int
    """0 if it is unknown."""
    chunks: Iterator[bytes]


@contextmanager
def open_download(url: str) -> Iterator[Download]:
    """Starts to read a URL with the scheme http, https or file. It and the chunks raise OSError or ValueError."""
    if url.startswith("file:"):
        with open(url2pathname(urlsplit(url).path), "rb") as file:
            yield Download(0, iter(partial(file.read, CHUNK_BYTES), b""))
        return
    with open_session().get(url, stream=True, timeout=(CONNECT_S, SILENCE_S)) as response:
        response.raise_for_status()
        yield Download(int(response.headers.get("Content-Length", 0)), response.iter_content(CHUNK_BYTES))


@cache
def open_session() -> "requests.Session":
    """All downloads share a few connections. Opening one takes longer than sending most packages."""
    import requests  # loads slowly, and a filled cache does not need it
    from urllib3 import Retry

    context = create_default_context()  # requests would ignore the CAs of this host, and reject those of many proxies

    class Adapter(requests.adapters.HTTPAdapter):
        def build_connection_pool_key_attributes(self, *arguments: Any, **keywords: Any) -> Any:
            host, options = super().build_connection_pool_key_attributes(*arguments, **keywords)
            return host, {**options, "ssl_context": context} if host["scheme"] == "https" else options

    session = requests.Session()
    # Some servers reject the default names of Python's libraries.
    session.headers["User-Agent"] = f"k8sfromscratch/{__version__}"
    # A checksum describes the file as the server stores it.
    session.headers["Accept-Encoding"] = "identity"
    retry = Retry(
        total=RETRIES,
        connect=SILENT_RETRIES,
        read=SILENT_RETRIES,
        other=0,
        backoff_factor=PAUSE_S,
        retry_after_max=RETRY_AFTER_MAX_S,
        status_forcelist=TEMPORARY_STATUSES,
        raise_on_status=False,
    )
    adapter = Adapter(pool_maxsize=CONNECTIONS, pool_block=True, max_retries=retry)
    for scheme in ("http://", "https://"):
        session.mount(scheme, adapter)
    return session
