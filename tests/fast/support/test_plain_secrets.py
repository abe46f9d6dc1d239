"""The search for secrets finds planted ones."""

import base64
import gzip
import json
import os
import subprocess
from pathlib import Path
from urllib.parse import quote

import pytest

from tests.support.plain_secrets import find_plain_secrets, record_programs

SECRET = 'pa"ss/wörd-3f9a'
PLAIN = SECRET.encode()


@pytest.mark.parametrize(
    "content",
    [
        PLAIN,
        json.dumps(SECRET).encode(),
        quote(SECRET, safe="").encode(),
        *(base64.b64encode(b"x" * shift + PLAIN + b"rest") for shift in range(3)),
        b"header" + gzip.compress(base64.b64encode(PLAIN)),
        b"release: " + base64.b64encode(base64.b64encode(gzip.compress(PLAIN + bytes(range(99)), mtime=0))),
    ],
    ids=range(8),
)
def test_each_spelling_is_found(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "file").write_bytes(content)
    assert find_plain_secrets([SECRET], [tmp_path], {"output": content}) == [
        f"output: {SECRET}",
        f"{tmp_path / 'file'}: {SECRET}",
    ]
    assert find_plain_secrets([SECRET], [tmp_path], skipped=[tmp_path / "file"]) == []
    assert find_plain_secrets(["another-secret"], [tmp_path]) == []


def test_arguments_and_short_lived_files_are_recorded(tmp_path: Path) -> None:
    variables = record_programs(tmp_path, os.environ["PATH"], "rm")
    script = 'echo in-a-file >"$TMPDIR/a"; rm -f "$TMPDIR/a" "$TMPDIR/in-an-argument"'
    subprocess.run(["sh", "-c", script], env=variables, check=True)
    assert sorted(find_plain_secrets(["in-a-file", "in-an-argument"], [tmp_path])) == [
        f"{tmp_path / 'arguments'}: in-an-argument",
        f"{tmp_path / 'temporary-files'}: in-a-file",
    ]
