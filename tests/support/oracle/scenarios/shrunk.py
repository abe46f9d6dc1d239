"""Generated cases that have found a fault. `shrunk.yaml` contains them in the form that the generator prints."""

from pathlib import Path

import yaml

from tests.support.oracle.generated.case import Case

_CASES = yaml.safe_load(Path(__file__).with_suffix(".yaml").read_text())
SCENARIOS = [Case(**case).to_scenario(name) for name, case in _CASES.items()]
