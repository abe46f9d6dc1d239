"""Downloads files on the control host. `http_proxy` and this host's CAs apply.

A request that gets no connection, or a status such as 503, is repeated after growing pauses, or after `Retry-After`.
"""

import math
import shutil
from functools import cache
from typing import IO, TYPE_CHECKING, Any
from urllib.parse import urlsplit
from urllib.request import url2pathname

from k8sfromscratch import __version__
from k8sfromscratch.component_base.tls.lenient import create_default_context
from k8sfromscratch.provisioning.long_steps import LongStep
from k8sfromscratch.provisioning.parallel import raise_if_canceled

if TYPE_CHECKING:
    import requests

CONNECT_S = 15
SILENCE_S = 60
RETRIES = 4
"""The pauses between them are 0, 2, 4 and 8 s."""
SILENT_RETRIES = 2
"""A server that does not respond costs a whole time limit for each attempt."""
TRANSFERS = 3
"""For a transfer that breaks off. requests repeats only the requests that get no content."""
PAUSE_S = 1
RETRY_AFTER_MAX_S = 60
TEMPORARY_STATUSES = (408, 429, 500, 502, 503, 504)
CONNECTIONS = 4
CHUNK_BYTES = 1 << 18


def download(url: str, file: IO[bytes], step: LongStep, bytes_max: float = math.inf) -> None:
    """Writes a URL with the scheme http, https or file to an empty file, and counts the bytes in `step`.

    Stops reading a response after `bytes_max`. Raises OSError, ValueError and `parallel.Canceled`.
    """
    if url.startswith("file:"):
        with open(url2pathname(urlsplit(url).path), "rb") as source:
            shutil.copyfileobj(source, file)
        step.done_bytes += file.tell()
        return
    from requests import RequestException  # loads slowly, and a filled cache does not need it

    for transfer in range(1, TRANSFERS + 1):
        raise_if_canceled()
        with open_session().get(url, stream=True, timeout=(CONNECT_S, SILENCE_S)) as response:
            response.raise_for_status()
            step.total_bytes = step.total_bytes or int(response.headers.get("Content-Length", 0))
            try:
                for chunk in response.iter_content(CHUNK_BYTES):
                    raise_if_canceled()
                    step.done_bytes += file.write(chunk)
                    if file.tell() > bytes_max:
                        break
                return
            except RequestException:
                if transfer == TRANSFERS:
                    raise
        step.done_bytes -= file.tell()
        file.seek(0)
        file.truncate()


@cache
def open_session() -> "requests.Session":
    """All downloads share a few connections. Opening one takes longer than sending most packages."""
    import requests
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
