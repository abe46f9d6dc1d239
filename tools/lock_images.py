"""Writes the mirror's present versions of the images' Debian packages to their lock: `make lock UPGRADE=images`."""

import json
from functools import cache

from k8sfromscratch.provisioning.artifacts.debian import Archive
from k8sfromscratch.provisioning.artifacts.images import LOCK, RECIPES, build_base, load_recipe


def main() -> None:
    open_archive, lock = cache(Archive), {}
    for file in RECIPES.rglob("*.yaml"):
        recipe = load_recipe(file)
        _, packages = build_base(recipe, open_archive(recipe.debian, "amd64"))
        lock[file.stem] = {package.source: package.source_version for package in packages}
    LOCK.write_text(json.dumps(lock, indent=1, sort_keys=True) + "\n")


if __name__ == "__main__":
    main()
