"""Pulls one image in a process of its own, for a service that must keep answering.

    service ── one line of JSON: root, name, credentials ──► standard input      closing it ends the pull
    service ◄── JSON: `id` or `error` ────────────────────── standard output

The author of a pod chooses the registry and the image. In a thread, parsing their documents would block the service's
event loop, their memory would count as the service's, and nothing could end the unpacking of a layer.

Each pull has at most 1 GiB of memory.
"""

import json
import os
import resource
import signal
import sys
import threading
from pathlib import Path

from k8sfromscratch.native_runtime.images import ImageError, ImageStore
from k8sfromscratch.native_runtime.registry import Credentials, pull_image

MEMORY_BYTES_MAX = 1 << 30
"""Enough for a layer with a million files, whose entries `tarfile` keeps."""
ERROR_CHARACTERS_MAX = 1000
"""Errors quote the registry and the image. gRPC sends them in a header of at most 8 KiB."""
_START = f"""import sys
sys.path.append({str(Path(__file__).resolve().parents[2])!r})  # this package may not be installed
from k8sfromscratch.native_runtime.pull_process import main
main()"""
COMMAND = (sys.executable, "-P", "-c", _START)
"""With -P, Python does not load modules from the working directory."""


def main() -> None:
    request = json.loads(sys.stdin.readline())
    # The exception lets the store delete what the pull has unpacked.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    threading.Thread(target=_end_with_input, daemon=True).start()
    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES_MAX, MEMORY_BYTES_MAX))
    credentials = Credentials(*request["credentials"]) if request["credentials"] else None
    try:
        result = {"id": pull_image(ImageStore(Path(request["root"])), request["name"], credentials).id}
    except (ImageError, OSError) as error:
        result = {"error": _shorten(str(error).encode("ascii", "backslashreplace").decode())}
    except MemoryError:
        result = {"error": f"the pull needs more than {MEMORY_BYTES_MAX >> 20} MiB of memory"}
    print(json.dumps(result))


def _end_with_input() -> None:
    os.read(sys.stdin.fileno(), 1)
    signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)


def _shorten(text: str) -> str:
    """Keeps the end too, which contains the reason."""
    half = ERROR_CHARACTERS_MAX // 2
    return text if len(text) <= ERROR_CHARACTERS_MAX else f"{text[:half]} ... {text[-half:]}"
