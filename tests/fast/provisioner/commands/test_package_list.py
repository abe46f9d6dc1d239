"""The table and the bill of materials of `kfs cluster packages`. `tests/real/provisioner/lab` reads real machines."""

import json
from pathlib import Path

from packageurl import PackageURL

from k8sfromscratch.machine_tool.packages import DebianPackage, list_wheels, parse_comment
from k8sfromscratch.provisioning.commands.packages import format_cyclonedx, list_rows

OLD, NEW = (DebianPackage("libssl3", each, "amd64", "openssl", each).build_url("debian", "12") for each in "12")
IMAGE = {"name": "example.org/addons:1", "digest": "sha256:" + "a" * 64, "packages": [OLD]}
MACHINES = {"m": {"packages": [NEW], "images": [IMAGE]}, "w": {"packages": [OLD], "images": [IMAGE]}}


def test_each_version_has_a_row_with_its_places() -> None:
    assert [list(row.values()) for row in list_rows(MACHINES)] == [
        ["deb", "libssl3", "1", "addons:1, w"],
        ["deb", "libssl3", "2", "m"],
        ["image", "example.org/addons:1", "a" * 12, "m, w"],
    ]


def test_the_bill_has_each_component_once_and_the_path_to_it() -> None:
    bill, image = json.loads(format_cyclonedx("shop", MACHINES)), f"{IMAGE['name']} {IMAGE['digest']}"
    assert sorted(each["bom-ref"] for each in bill["components"]) == [image, "machine m", "machine w", OLD, NEW]
    assert {each["ref"]: each["dependsOn"] for each in bill["dependencies"] if "dependsOn" in each} == {
        "cluster": ["machine m", "machine w"],
        "machine m": [image, NEW],
        "machine w": [image, OLD],
        image: [OLD],
    }


def test_names_and_versions_survive_in_the_comment_of_an_image() -> None:
    package = DebianPackage("libstdc++6", "1:12.2~rc1-14+b1", "arm64", "gcc-12", "12.2~rc1-14")
    urls = [package.build_url("debian", "12"), *list_wheels([Path("Pydantic_core-2.33.0.dist-info")])]
    assert parse_comment(" ".join(("built", "pkg:", "pkg:pypi/a@1?b", *urls))) == urls
    debian, wheel = map(PackageURL.from_string, urls)
    assert (debian.name, debian.version, debian.qualifiers["upstream"]) == (*package[:2], "gcc-12@12.2~rc1-14")
    assert (wheel.name, wheel.version) == ("pydantic-core", "2.33.0")
