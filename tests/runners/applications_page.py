"""Stores the result of each application, and writes the latest ones into docs/applications.md.

The values of the published charts are in `tests/support/applications/values`. Besides the images, they change only
this:

- `traefik`: Traefik's `traefik`; no check for updates
- `coredns`: CoreDNS's `coredns`; runs beside the cluster's DNS
- `argocd`: Argo's `argo-cd`, with its dependency; without Dex and the checks of signatures, whose programs are in no
  package; an option for Debian's older `cp`
- `jupyterhub`: JupyterHub's `jupyterhub`; a token and a path for the test; without the hook that waits for images, for
  which there is no package

The test lets Luigi wait 20 s for its pod. Its default of 5 s can end while the controller manager reconnects after the
restart.
"""

import json

import yaml

from k8sfromscratch import __version__
from k8sfromscratch.provisioning.paths import CACHE_DIR, ROOT
from tests.support.applications.application import find_chart
from tests.support.applications.images import find_reference

PAGE = ROOT / "docs" / "applications.md"
_RESULTS = CACHE_DIR / "applications" / "results.jsonl"
_HEADING = "## Results\n"


def record(name: str, task: str, result: str) -> None:
    source = "manifest"
    if chart := find_chart(name):
        file = chart / "Chart.yaml"
        source = f"chart {yaml.safe_load(file.read_text())['version']}" if file.exists() else "missing chart"
    _RESULTS.parent.mkdir(parents=True, exist_ok=True)
    with _RESULTS.open("a") as stream:
        print(json.dumps([__version__, *find_reference(name).split(":"), source, task, result]), file=stream)


def main() -> None:
    rows = map(json.loads, _RESULTS.read_text().splitlines() if _RESULTS.exists() else [])
    latest = {tuple(cells): f"{result} | {release}" for release, *cells, result in rows}
    if not latest:
        raise SystemExit("no application has run: run `make apps`")
    # The charts are optional. Keep the earlier results of those that did not run.
    charts = {name for name, _, source, _ in latest if source != "manifest"}
    for line in PAGE.read_text().partition(_HEADING)[2].splitlines():
        if " | chart " in line and (cells := line.strip("| ").split(" | "))[0] not in charts:
            latest[tuple(cells[:4])] = " | ".join(cells[4:])
    lines = [
        "`make apps` writes this table. It shows the latest run of each task.\n",
        "| application | version | installed from | task | result | k8sfromscratch |",
        "|---|---|---|---|---|---|",
        *(f"| {' | '.join(cells)} | {result} |" for cells, result in sorted(latest.items())),
    ]
    PAGE.write_text("\n".join([PAGE.read_text().partition(_HEADING)[0] + _HEADING, *lines, ""]))


if __name__ == "__main__":
    main()
