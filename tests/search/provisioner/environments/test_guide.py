"""The commands of the guide, with the real sops, age and OpenTofu."""

import os
import sys
from collections.abc import Callable
from pathlib import Path

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.docs_pages import Reader, follow
from tests.support.programs.sops import find_folder

PAGE = ROOT / "docs/howto/clusters/environments.md"


def test_the_guide_works(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("age-keygen")
    folders = (Path(sys.executable).parent, os.environ["PATH"], find_folder("sops"), find_folder("tofu"))
    variables = {"PATH": os.pathsep.join(map(str, folders)), "HOME": str(tmp_path), "PYTHONPATH": str(ROOT)}
    (tmp_path / "work" / "infra").mkdir(parents=True)
    reader = Reader(tmp_path, variables)
    reader.run("cd work")
    follow(PAGE, reader, str(Path(__file__).relative_to(ROOT)))
    assert "T0KEN" not in (tmp_path / "work" / "secrets.yaml").read_text()
