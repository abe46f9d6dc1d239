"""Searches files and outputs for secrets. It shares no code with the product's own redaction, which it judges.

variables = record_programs(folder, os.environ["PATH"], "helm")     before the commands, with these variables
assert find_plain_secrets(["hunter2-3f9a"], [folder, home], {"apply": done.stdout + done.stderr}) == []
"""

import base64
import json
import os
import re
import shlex
import shutil
import zlib
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

DEPTH_MAX = 3
"""Helm stores a release as base64 of base64 of gzip."""
_GZIP = b"\x1f\x8b\x08"


def find_plain_secrets(
    secrets: Iterable[str],
    folders: Iterable[Path] = (),
    outputs: Mapping[str, str | bytes] | None = None,
    *,
    skipped: Collection[Path] = (),
) -> list[str]:
    """Returns a line for each file or output with a secret: plain, in JSON, in a URL, in base64, in gzip, or nested.

    `skipped` are files and folders that may contain secrets, such as the disks of a lab's machines.
    """
    spellings = {secret: _spell(secret) for secret in secrets}
    assert spellings and all(len(secret) >= 8 for secret in spellings), "short secrets occur by chance"
    found = []
    for name, content in _list_contents(folders, outputs or {}, skipped):
        layers = list(_unwrap(content, DEPTH_MAX))
        for secret, texts in spellings.items():
            if any(text in layer for layer in layers for text in texts):
                found.append(f"{name}: {secret}")
    return found


def _list_contents(
    folders: Iterable[Path], outputs: Mapping[str, str | bytes], skipped: Collection[Path]
) -> Iterator[tuple[str, bytes]]:
    for name, output in outputs.items():
        yield name, output.encode() if isinstance(output, str) else output
    for folder in folders:
        assert folder.is_dir(), f"{folder} does not exist"
        for parent, inner, names in os.walk(folder):
            inner[:] = [name for name in inner if Path(parent, name) not in skipped]
            for file in (Path(parent, name) for name in names):
                if file.is_file() and not file.is_symlink() and file not in skipped:
                    yield str(file), file.read_bytes()


def _spell(secret: str) -> set[bytes]:
    plain = secret.encode()
    texts = {plain, json.dumps(secret)[1:-1].encode(), quote(secret, safe="").encode(), plain.hex().encode()}
    for start in range(3):  # base64 at each position of a longer text
        inner = plain[start:]
        whole = inner[: len(inner) // 3 * 3]
        texts |= {base64.b64encode(whole), base64.urlsafe_b64encode(whole)}
    return texts


def _unwrap(content: bytes, depth: int) -> Iterator[bytes]:
    """Yields the content, and what its parts in gzip and in base64 contain."""
    yield content
    if not depth:
        return
    for start in re.finditer(_GZIP, content):
        with suppress(zlib.error):
            yield from _unwrap(zlib.decompressobj(wbits=31).decompress(memoryview(content)[start.start() :]), depth - 1)
    parts = re.findall(rb"[A-Za-z0-9+/]{24,}", content)
    if parts:
        yield from _unwrap(b"\n".join(base64.b64decode(part[: len(part) // 4 * 4]) for part in parts), depth - 1)


def record_programs(folder: Path, path: str, *programs: str) -> dict[str, str]:
    """Returns variables with which each start of these programs leaves its traces in `folder`.

    `arguments` gets its arguments and its variables. `temporary-files` gets the files that are in TMPDIR at that moment,
    which a later search would miss.
    """
    (folder / "bin").mkdir(parents=True)
    (folder / "tmp").mkdir()
    place = shlex.quote(str(folder))
    for program in programs:
        real = shutil.which(program, path=path)
        assert real, f"{program} is not on PATH"
        (folder / "bin" / program).write_text(
            "#!/bin/sh\n"
            f'{{ echo "$0 $*"; env; }} >>{place}/arguments\n'
            f"find {place}/tmp -type f -size -1024k -exec cat {{}} + >>{place}/temporary-files 2>/dev/null\n"
            f'exec {shlex.quote(real)} "$@"\n'
        )
        (folder / "bin" / program).chmod(0o755)
    return {"PATH": f"{folder / 'bin'}{os.pathsep}{path}", "TMPDIR": str(folder / "tmp")}
