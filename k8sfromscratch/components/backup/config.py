"""Flags of the program that makes a backup on a master, and of each machine's agent."""

from pydantic import BaseModel

from k8sfromscratch.component_base.flags import Flags, flag


class StoreFlags(Flags):
    """Names the place of the backups, and the program that copies volumes."""

    destination: str = flag(description="a directory, or s3://BUCKET/PREFIX")
    s3_endpoint: str = flag("", description="URL of the S3 service; by default Amazon's")
    s3_region: str = flag("us-east-1", description="region of the bucket")
    s3_credentials_file: str = flag("", description="file with aws_access_key_id and aws_secret_access_key")
    s3_ca_file: str = flag("", description="CA of the S3 service, if the system does not trust it")
    restic: str = flag("restic", description="the program that copies volumes")
    ca_file: str = flag("/etc/kubernetes/pki/ca.crt", description="CA of the agents' certificates")


class BackupFlags(StoreFlags):
    """Stores an encrypted backup of the cluster with its volumes, and deletes the oldest ones of this master."""

    node_name: str = flag(description="name of this master, which is part of the backup's name")
    recipients: list[str] = flag(description="public keys of age or SSH; each of their private keys opens the backup")
    keep: int = flag(24, ge=1, description="number of this master's newest backups that remain")
    keep_daily: int = flag(7, ge=0, description="number of days whose last backup also remains")
    description_file: str = flag(description="JSON with the cluster's name, settings and machines")
    keys_file: str = flag(description="file with all keys of the cluster")
    cluster_file: str = flag("", description="the cluster file")
    apiserver_unit: str = flag(
        "/etc/systemd/system/kube-apiserver.service",
        description="unit whose flags name etcd's endpoints, their certificates, and the encryption of Secrets",
    )
    kubeconfig: str = flag("", description="an administrator's kubeconfig; without one, no volumes are copied")
    agent_port: int = flag(10262, ge=1, le=65535, description="port of the machines' agents")
    use_workers: bool = flag(False, description="also store backups on workers, and not only on masters")
    scratch_dir: str = flag("/var/lib/k8sfromscratch/backup-work/restic", description="for restic's temporary files")


class AgentFlags(StoreFlags):
    """Copies this node's volumes on the order of a master, and stores the copies of other nodes."""

    key_file: str = flag(description="file with the key that masters present")
    tls_cert_file: str = flag("/etc/kubernetes/pki/kubelet.crt", description="the server's certificate")
    tls_private_key_file: str = flag("/etc/kubernetes/pki/kubelet.key", description="its key")
    volumes_dir: str = flag("/var/lib/k8sfromscratch/volumes", description="directory with the node's local volumes")
    container_runtime_endpoint: str = flag("", description="socket of the runtime, for the commands before a backup")
    scratch_dir: str = flag("/var/lib/k8sfromscratch/backup-agent", description="for restic's temporary files")


class HandOver(BaseModel):
    """The input of `hand_over`. The first three fields describe the machine that leaves."""

    name: str
    address: str
    key: str
    """That of its agent. A rotation may have left the machine out."""
    holders: dict[str, str]
    """The addresses of the machines that may store copies, by their names."""
    nodes: dict[str, str]
    """The node of each local volume."""
    port: int
    keys_file: str
    ca_file: str
