"""Scheduled backups go to a real server for S3, expire there, and come back. It needs no machine."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.components.backup.app import back_up
from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.provisioning.backups.opening import open_backup
from k8sfromscratch.provisioning.backups.stored import list_bucket, report_stored
from k8sfromscratch.provisioning.model.sections.storage import Backups
from tests.support.provisioner.backups.fixtures import Source, source
from tests.support.provisioner.clusters.backup import S3_SECRET, serve_bucket

__all__ = ["source"]


def test_backups_in_a_bucket(source: Source, tmp_path: Path) -> None:
    credentials = tmp_path / "credentials"
    credentials.write_text(f"[default]\naws_access_key_id = cluster\naws_secret_access_key = {S3_SECRET}\n")
    with serve_bucket("127.0.0.1", tmp_path / "minio") as endpoint:
        s3 = {"endpoint": endpoint, "credentials_file": str(credentials)}
        place = {"destination": "s3://backups/a/shop", "keep": 2, "keep_daily": 0}
        flags = replace(source.flags, **place | {f"s3_{name}": value for name, value in s3.items()})
        names = [back_up(flags, lambda day=day: datetime(2027, 1, day, tzinfo=UTC)) for day in (1, 2, 3)]
        found = list_bucket(Backups.model_validate(place | {"recipients": flags.recipients, "s3": s3}).model_dump())
        assert sorted(found) == names[1:]
        assert report_stored(found, "shop", "latest", tmp_path) == [str(tmp_path / names[2])]
        with open_backup(tmp_path / names[2], str(source.identity)) as backup:
            assert backup.manifest.created.day == 3

        with pytest.raises(BackupError, match="NoSuchBucket"):
            back_up(replace(flags, destination="s3://missing"), lambda: datetime.now(UTC))
        credentials.write_text("AWS_ACCESS_KEY_ID=cluster\nAWS_SECRET_ACCESS_KEY=a-wrong-secret\n")
        with pytest.raises(BackupError, match="SignatureDoesNotMatch") as refusal:
            back_up(flags, lambda: datetime.now(UTC))
        assert "a-wrong-secret" not in str(refusal.value)
