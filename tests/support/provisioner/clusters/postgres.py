"""An image with Debian's PostgreSQL."""

import subprocess
from pathlib import Path

from k8sfromscratch.provisioning.artifacts import oci
from k8sfromscratch.provisioning.artifacts.debian import Archive
from k8sfromscratch.provisioning.artifacts.images import Recipe, build_base
from k8sfromscratch.provisioning.paths import CACHE_DIR
from tests.support.provisioner.clusters.fixtures import Cluster

RECIPE = Recipe(
    reference="localhost/postgres:test",
    packages=["postgresql-17", "busybox-static", "dash"],
    drop=[
        "usr/lib/*/libLLVM*",
        "usr/lib/*/libz3*",
        "usr/lib/*/perl*",
        "usr/lib/postgresql/17/lib/bitcode",
        "usr/share/[dilm]*",
    ],
    directories=["tmp"],
    files={"etc/passwd": "postgres:x:999:999::/tmp:/bin/sh\n"},
    env={"PATH": "/usr/lib/postgresql/17/bin:/usr/bin:/bin", "PGDATA": "/data/pg", "PGHOST": "/tmp"},
)


def ensure_image() -> Path:
    file = CACHE_DIR / "postgres" / "image.tar"
    if not file.exists():
        layer = oci.ensure_layer(
            file.with_name("layer.tar.gz"), lambda: build_base(RECIPE, Archive(RECIPE.debian, "amd64"))[0]
        )
        oci.write_archive(file, RECIPE.reference, [layer], oci.ImageConfig([], [], RECIPE.env, "999"))
    return file


def load(cluster: Cluster, image: Path) -> None:
    for worker in cluster.values["workers"]:
        with image.open("rb") as stream:
            subprocess.run(
                cluster.access(worker["name"]).argv("ctr -n k8s.io images import -"), stdin=stream, check=True
            )
