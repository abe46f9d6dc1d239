"""`kfs up` names the extra that real containers need."""

import subprocess
import sys

PROGRAM = """
import sys
from k8sfromscratch.cli.main import main

sys.modules["grpc"] = None
sys.exit(main(["up", "--runtime", "native"]))
"""


def test_the_native_runtime_names_its_extra() -> None:
    result = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True)
    assert result.returncode == 1
    assert "install the extra `node`" in result.stderr and "Traceback" not in result.stderr
