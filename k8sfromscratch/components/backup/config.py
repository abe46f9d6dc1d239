"""Flags of the program that makes a backup on a master."""

from pydantic import Field

from k8sfromscratch.component_base.flags import Flags


class BackupFlags(Flags):
    """Stores an encrypted backup of the cluster, and deletes the oldest ones of this master."""

    node_name: str = Field(description="name of this master, which is part of the backup's name")
    recipients: list[str] = Field(description="public keys of age or SSH; each of their private keys opens the backup")
    destination: str = Field(description="a directory, or s3://BUCKET/PREFIX")
    keep: int = Field(7, ge=1, description="number of this master's backups that remain")
    description_file: str = Field(description="JSON with the cluster's name, settings and machines")
    keys_file: str = Field(description="file with all keys of the cluster")
    cluster_file: str = Field("", description="the cluster file")
    apiserver_unit: str = Field(
        "/etc/systemd/system/kube-apiserver.service",
        description="unit whose flags name etcd's endpoints, their certificates, and the encryption of Secrets",
    )
    s3_endpoint: str = Field("", description="URL of the S3 service; by default Amazon's")
    s3_region: str = Field("us-east-1", description="region of the bucket")
    s3_credentials_file: str = Field("", description="file with aws_access_key_id and aws_secret_access_key")
    s3_ca_file: str = Field("", description="CA of the S3 service, if the system does not trust it")
