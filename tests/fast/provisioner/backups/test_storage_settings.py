"""The settings `backups` and `external_etcd` reject what would fail later on the machines."""

import pytest
from pydantic import ValidationError

from k8sfromscratch.components.backup.archive import create_identity
from k8sfromscratch.provisioning.model.settings import ClusterSettings, describe_problem

PRIVATE_KEY, RECIPIENT = create_identity()
HTTPS = {"endpoints": ["https://etcd:2379"]}


@pytest.mark.parametrize(
    ("name", "value", "expected"),
    [
        ("backups", {"keep_daily": -1}, "greater than or equal to 0"),
        ("backups", {"recipients": [PRIVATE_KEY.split()[-1]]}, "must be a public key"),
        ("backups", {"destination": "backups"}, "must be an absolute path"),
        ("backups", {"destination": "/tmp"}, "cannot keep backups"),
        ("backups", {"s3": {"region": "eu"}}, "needs a destination s3://"),
        ("backups", {"destination": "s3://b1", "s3": {"credentials_file": __file__}}, "exactly one aws_access_key_id"),
        ("backups", {"schedule": "daily\nUnit=other"}, "pattern"),
        ("backups", {"keep": 0}, "greater than or equal to 1"),
        ("external_etcd", {"endpoints": ["etcd"]}, "must have the form"),
        ("external_etcd", {"endpoints": ["http://a:1", "https://b:1"]}, "https, or none"),
        ("external_etcd", HTTPS, "need ca_file"),
        ("external_etcd", HTTPS | {"cert_file": __file__}, "belong together"),
        ("external_etcd", HTTPS | {"ca_file": __file__}, "in PEM"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_an_invalid_setting_is_rejected(name: str, value: dict, expected: str) -> None:
    with pytest.raises(ValidationError) as refusal:
        ClusterSettings.model_validate({name: ({"recipients": [RECIPIENT]} if name == "backups" else {}) | value})
    (problem,) = map(describe_problem, refusal.value.errors())
    assert expected in problem and "AGE-SECRET-KEY" not in problem


def test_the_dumped_settings_are_valid_host_data() -> None:
    values = {"backups": {"recipients": RECIPIENT}, "external_etcd": "{endpoints: ['http://etcd:2379']}"}
    settings = ClusterSettings.model_validate(values)
    assert ClusterSettings.model_validate({name: settings.dump_settings()[name] for name in values}) == settings
