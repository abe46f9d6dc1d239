"""Writes the mirror's present versions of Debian's packages in our images and layers to their lock.

`make lock UPGRADE=images` runs it.
"""

import json

from k8sfromscratch.provisioning.artifacts import images, node_bundle
from k8sfromscratch.provisioning.artifacts.debian import SUITE, open_archive
from k8sfromscratch.provisioning.artifacts.debian_lock import LOCK


def main() -> None:
    lock = {}
    for file in images.RECIPES.rglob("*.yaml"):
        if file.parent == node_bundle.RECIPES:
            _, packages = node_bundle.select_files(node_bundle.load_recipe(file.stem), open_archive(SUITE, "amd64"))
        else:
            recipe = images.load_recipe(file)
            _, packages = images.build_base(recipe, open_archive(recipe.debian, "amd64"))
        lock[file.stem] = {package.source: package.source_version for package in packages}
    LOCK.write_text(json.dumps(lock, indent=1, sort_keys=True) + "\n")


if __name__ == "__main__":
    main()
