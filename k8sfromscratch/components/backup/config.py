"""Flags of the program that makes a backup on a master."""

from k8sfromscratch.component_base.flags import Flags, flag


class BackupFlags(Flags):
    """Stores an encrypted backup of the cluster, and deletes the oldest ones of this master."""

    node_name: str = flag(description="name of this master, which is part of the backup's name")
    recipients: list[str] = flag(description="public keys of age or SSH; each of their private keys opens the backup")
    destination: str = flag(description="a directory, or s3://BUCKET/PREFIX")
    keep: int = flag(7, ge=1, description="number of this master's backups that remain")
    description_file: str = flag(description="JSON with the cluster's name, settings and machines")
    keys_file: str = flag(description="file with all keys of the cluster")
    cluster_file: str = flag("", description="the cluster file")
    apiserver_unit: str = flag(
        "/etc/systemd/system/kube-apiserver.service",
        description="unit whose flags name etcd's endpoints, their certificates, and the encryption of Secrets",
    )
    s3_endpoint: str = flag("", description="URL of the S3 service; by default Amazon's")
    s3_region: str = flag("us-east-1", description="region of the bucket")
    s3_credentials_file: str = flag("", description="file with aws_access_key_id and aws_secret_access_key")
    s3_ca_file: str = flag("", description="CA of the S3 service, if the system does not trust it")
