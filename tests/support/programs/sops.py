"""The real sops from conda-forge with a new key of age, and the real OpenTofu. Only tests of `make soak` need them."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from pyrage import x25519

from k8sfromscratch.provisioning import decrypted
from tests.support.programs import conda

PACKAGES = {"sops": "go-sops", "tofu": "opentofu"}


def find_folder(program: str) -> Path:
    """Returns the folder of the program on PATH, or installs it."""
    found = shutil.which(program)
    return Path(found).parent if found else conda.install(PACKAGES[program], PACKAGES[program])


@dataclass(frozen=True)
class Sops:
    recipient: str
    variables: dict[str, str]
    """With these, another process finds the program and the key."""

    def encrypt(self, file: Path, *flags: str, text: str | bytes | None = None) -> Path:
        """Encrypts the file in place. With `text`, that is the file's plain content, which never reaches a disk."""
        plain = file.read_bytes() if text is None else text.encode() if isinstance(text, str) else text
        command = ["sops", "encrypt", f"--age={self.recipient}", f"--filename-override={file}", *flags, "/dev/stdin"]
        done = subprocess.run(command, input=plain, env=os.environ | self.variables, capture_output=True, check=False)
        assert done.returncode == 0, done.stderr
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(done.stdout)
        return file


@pytest.fixture
def sops(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Iterator[Sops]:
    """Also sets the variables for this process."""
    identity = x25519.Identity.generate()
    key = tmp_path_factory.mktemp("age") / "key.txt"
    key.write_text(f"{identity}\n")
    variables = {
        "PATH": f"{os.environ['PATH']}{os.pathsep}{find_folder('sops')}",
        "SOPS_AGE_KEY_FILE": str(key),
        "SOPS_DISABLE_VERSION_CHECK": "1",
    }
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    yield Sops(str(identity.to_public()), variables)
    decrypted.forget()
