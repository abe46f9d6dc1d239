"""Renews the certificates of a machine before they expire. A systemd timer runs it on each machine.

    master   has the CAs' keys ─► signs its own certificates ─► answers the workers' requests
    worker   CertificateSigningRequest with its present certificate ─► waits for a master's next run

The components load the new files while they run. Each run also writes the dates of all certificates to the Node, for
`kfs status`. `core.lifecycle.renewal` makes the decisions.
"""

import asyncio
import base64
import json
import logging
import stat
import subprocess
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from datetime import datetime, timedelta
from pathlib import Path

from cryptography import x509

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.api.errors import ApiError, Conflict, NotFound
from k8sfromscratch.api.objects import Object, annotations_of, spec_of
from k8sfromscratch.api.registry import CERTIFICATE_SIGNING_REQUESTS, NODES
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import client_from_kubeconfig
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.pki.app import read_authority
from k8sfromscratch.components.pki.config import RenewFlags
from k8sfromscratch.core.identity import certificates
from k8sfromscratch.core.identity.kubelet_certificates import RequestRefused, signed_certificate
from k8sfromscratch.core.lifecycle import renewal
from k8sfromscratch.core.lifecycle.keys import AUTHORITIES, PREVIOUS, parse_key_set
from k8sfromscratch.linux.durable_files import replace_file

log = logging.getLogger(__name__)

FILES = (
    *(f"pki/{name}.crt" for name in ("apiserver", "apiserver-etcd-client", "apiserver-kubelet-client", "kubelet")),
    *(f"pki/{name}.crt" for name in ("etcd/server", "etcd/peer", "front-proxy-client", "registry")),
    *(f"{name}.kubeconfig" for name in ("controller-manager", "scheduler", "kubelet", "kube-proxy")),
    *("admin.conf", "super-admin.conf"),
)
"""The files that deployments write below /etc/kubernetes, if the machine needs them."""
RESTARTS = {"pki/registry.crt": "docker-registry.service"}
"""Programs that read their certificate only at their start."""
POLL_S = 5.0
WAITED_RUNS = 3
"""A worker gives up after the masters' timers should have run this often. Its next run sends a new request."""


async def renew(flags: RenewFlags, clock: Clock) -> None:
    """Raises PkiError, OSError, KubeconfigError, and the client's errors. A master renews its files without the API."""
    directory, lifetime = Path(flags.dir), timedelta(seconds=flags.lifetime)
    signers = _read_signers(directory / "keys.json")
    if signers:
        renew_with_keys(directory, list(signers.values()), lifetime, clock)
        async with _connect(directory / "super-admin.conf") as master:
            of_nodes = [signer for name, signer in signers.items() if name in ("ca", PREVIOUS + "ca")]
            await answer_requests(master, of_nodes, lifetime, clock.now())
    async with _connect(directory / "kubelet.kubeconfig") as node:
        try:
            if not signers:
                await renew_by_requests(node, directory, lifetime, clock, WAITED_RUNS * flags.interval)
        finally:
            await report_expiries(node, flags.node_name, directory)


def renew_with_keys(directory: Path, signers: Sequence[pki.Authority], lifetime: timedelta, clock: Clock) -> None:
    """Renews the files of a master, also those that have expired."""
    for signer in signers:
        for name, held, _ in _list_due(directory, [signer.certificate], lifetime, clock):
            _install(directory, name, held, pki.extend(held, signer, lifetime, clock.now()))


async def renew_by_requests(client: Client, directory: Path, lifetime: timedelta, clock: Clock, wait_s: float) -> None:
    """Renews the files of a worker. Raises PkiError with the problems of all files after it has tried each."""

    async def renew_file(name: str, held: x509.Certificate, authority: x509.Certificate) -> str:
        try:
            async with asyncio.timeout(wait_s):
                renewed = await _request(client, held, _read_key(directory / name))
        except TimeoutError:
            return f"{name}: no master has answered within {wait_s:g} s"
        except (RequestRefused, ApiError, TransportError, ValueError) as error:
            return f"{name}: {error}"
        if not renewal.is_renewal(renewed, held, authority):
            return f"{name}: the answer is not a renewal of this certificate"
        _install(directory, name, held, renewed)
        return ""

    due = _list_due(directory, pki.read_certificates(directory / "pki/ca.crt"), lifetime, clock)
    if problems := list(filter(None, await asyncio.gather(*(renew_file(*each) for each in due)))):
        raise pki.PkiError("; ".join(problems))


async def answer_requests(client: Client, signers: Sequence[pki.Authority], lifetime: timedelta, now: datetime) -> None:
    """Signs or denies the open requests of workers. Several masters may do this at the same time."""
    listed = await client.list(CERTIFICATE_SIGNING_REQUESTS, field_selector=f"spec.signerName={renewal.SIGNER}")
    for request in listed["items"]:
        if certificates.is_decided(request) and not certificates.is_ready_to_sign(request):
            continue
        try:
            with suppress(Conflict, NotFound):  # another master was faster
                await _answer(client, request, signers, lifetime, now)
        except TransportError:
            raise
        except Exception as error:  # a worker chooses the content, and must not block the requests of others
            name, is_expected = request["metadata"]["name"], isinstance(error, ApiError)
            log.warning("cannot answer the request %s: %s", name, error, exc_info=not is_expected)


async def _answer(
    client: Client, request: Object, signers: Sequence[pki.Authority], lifetime: timedelta, now: datetime
) -> None:
    try:
        held, signer = _check(request, signers, now)
    except (renewal.NotRenewable, certificates.BadRequest) as error:
        await _decide(client, request, "Denied", str(error), now)
        return
    request = await _decide(client, request, "Approved", "The node holds this certificate and its key.", now)
    issued = base64.b64encode(pki.certificate_pem(pki.extend(held, signer, lifetime, now))).decode()
    request["status"]["certificate"] = issued
    await client.update(CERTIFICATE_SIGNING_REQUESTS, request, subresource="status")
    log.info("renewed %s for %s", held.subject.rfc4514_string(), spec_of(request)["username"])


async def report_expiries(client: Client, node_name: str, directory: Path) -> None:
    expiries = {name: format_time(held.not_valid_after_utc) for name, held in _read_certificates(directory).items()}
    annotations = {renewal.EXPIRIES: json.dumps(expiries)}
    if not annotations.items() <= annotations_of(await client.get(NODES, node_name)).items():
        await client.patch(NODES, node_name, {"metadata": {"annotations": annotations}})


@asynccontextmanager
async def _connect(kubeconfig: Path) -> AsyncIterator[Client]:
    client = client_from_kubeconfig(kubeconfig, user_agent="renew-certificates")
    try:
        yield client
    finally:
        await client.close()


def _read_signers(file: Path) -> Mapping[str, pki.Authority]:
    """Returns the CAs by name. A worker has none."""
    try:
        files = parse_key_set(file.read_text()).files
    except FileNotFoundError:
        return {}
    except ValueError as error:
        raise pki.PkiError(f"{file} is damaged ({error}): deploy the cluster again") from error
    names = [folder + name for folder in ("", PREVIOUS) for name in AUTHORITIES]
    return {name: read_authority(files, name) for name in names if f"{name}.key" in files}


def _read_certificates(directory: Path) -> dict[str, x509.Certificate]:
    texts = {name: (directory / name).read_text(errors="replace") for name in FILES if (directory / name).exists()}
    return {name: held for name, text in texts.items() if (held := renewal.find_certificate(text))}


def _list_due(
    directory: Path, authorities: Sequence[x509.Certificate], lifetime: timedelta, clock: Clock
) -> list[tuple[str, x509.Certificate, x509.Certificate]]:
    """Returns file, certificate and CA. Skips certificates of other CAs, such as that of an external etcd."""
    return [
        (name, held, authority)
        for name, held in _read_certificates(directory).items()
        for authority in authorities
        if renewal.is_issued_by(held, authority) and renewal.is_due(held, authority, lifetime, clock.now())
    ]


def _read_key(file: Path) -> pki.PrivateKey:
    if file.suffix == ".crt":
        return pki.parse_key(file.with_suffix(".key").read_bytes(), str(file.with_suffix(".key")))
    user = yaml_limits.load(file.read_text())["users"][0]["user"]
    return pki.parse_key(base64.b64decode(user["client-key-data"]), str(file))


async def _request(client: Client, held: x509.Certificate, key: pki.PrivateKey) -> x509.Certificate:
    """The masters use the request only as a proof that this machine has the key."""
    proof = pki.request_pem(pki.Spec("renewal"), key)
    request: Object = {
        "apiVersion": CERTIFICATE_SIGNING_REQUESTS.api_version,
        "kind": CERTIFICATE_SIGNING_REQUESTS.kind,
        "metadata": {"generateName": "renewal-", "annotations": {renewal.HELD: pki.certificate_pem(held).decode()}},
        "spec": {
            "request": base64.b64encode(proof).decode(),
            "signerName": renewal.SIGNER,
            "usages": ["digital signature"],
        },
    }
    request = await client.create(CERTIFICATE_SIGNING_REQUESTS, request)
    while (signed := signed_certificate(request)) is None:
        await asyncio.sleep(POLL_S)
        with suppress(TransportError):  # an apiserver restarts
            request = await client.get(CERTIFICATE_SIGNING_REQUESTS, request["metadata"]["name"])
    return x509.load_pem_x509_certificate(signed)


def _check(request: Object, signers: Sequence[pki.Authority], now: datetime) -> tuple[x509.Certificate, pki.Authority]:
    authorities = [signer.certificate for signer in signers]
    held = renewal.check_request(request, certificates.parse_request(request), authorities, now)
    return held, next(signer for signer in signers if renewal.is_issued_by(held, signer.certificate))


async def _decide(client: Client, request: Object, decision: str, message: str, now: datetime) -> Object:
    """Keeps an earlier decision. The API does not let a denial follow an approval."""
    if certificates.is_decided(request):
        return request
    condition = {"type": decision, "status": "True", "reason": "Renewal", "message": message}
    request["status"] = {"conditions": [condition | {"lastUpdateTime": format_time(now)}]}
    return await client.update(CERTIFICATE_SIGNING_REQUESTS, request, subresource="approval")


def _install(directory: Path, name: str, held: x509.Certificate, renewed: x509.Certificate) -> None:
    """Replaces the certificate, unless a deployment has replaced it meanwhile. Owner and mode stay."""
    file = directory / name
    text, status = file.read_text(), file.stat()
    if renewal.find_certificate(text) != held:
        return
    content = renewal.replace_certificate(text, renewed).encode()
    replace_file(file, content, stat.S_IMODE(status.st_mode), owner=(status.st_uid, status.st_gid))
    log.info("renewed %s until %s", file, format_time(renewed.not_valid_after_utc))
    if name in RESTARTS:
        subprocess.run(["systemctl", "try-restart", "--no-block", RESTARTS[name]], check=False)
