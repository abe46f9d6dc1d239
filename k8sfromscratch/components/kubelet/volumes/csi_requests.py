"""Collects what a CSI driver needs to mount a volume: capabilities, attributes, secrets and tokens."""

import json
from collections.abc import Mapping

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.client import Informer
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.volumes import TOKEN_EXPIRATION_S, TokenRequest
from k8sfromscratch.components.kubelet.sources.objects import Sources
from k8sfromscratch.components.kubelet.volumes.csi_drivers import CsiDrivers
from k8sfromscratch.components.kubelet.volumes.csi_layout import CsiVolume
from k8sfromscratch.components.kubelet.volumes.csi_mounter import MountRequest
from k8sfromscratch.components.kubelet.volumes.mount_failure import MountFailure
from k8sfromscratch.core.containers.environment import ConfigError, Reference, secret_data
from k8sfromscratch.core.volumes import csi
from k8sfromscratch.node_interfaces.csi.messages import messages

_RPC = messages.NodeServiceCapability.RPC


@record
class VolumeUse:
    """A CSI volume in a pod. `source` is its `csi` field, in the persistent volume or in the pod's spec."""

    pod: Object
    volume: CsiVolume
    source: Object
    persistent: Object | None = None
    is_read_only: bool = False

    @property
    def access_modes(self) -> list[str]:
        return list(volume_fields.access_modes(self.persistent)) if self.persistent is not None else ["ReadWriteOnce"]


class CsiRequests:
    def __init__(self, drivers: CsiDrivers, csi_drivers: Informer, sources: Sources) -> None:
        """`csi_drivers` watches the CSIDriver objects."""
        self._drivers, self._csi_drivers, self._sources = drivers, csi_drivers, sources

    async def read_capabilities(self, driver: str) -> set[int]:
        """Returns the capabilities of the driver's node service. Raises ConfigError or DriverError."""
        answer = await self._drivers.get(driver).call("Node", "NodeGetCapabilities")
        return {capability.rpc.type for capability in answer.capabilities}

    def find_use(self, pod: Object, volume: Object, persistent: Object | None) -> VolumeUse:
        """Raises MountFailure if the driver has no volumes of this kind."""
        if persistent is None:
            source, name, mode = volume["csi"], volume["name"], csi.EPHEMERAL
            handle, is_read_only = csi.ephemeral_handle(pod["metadata"]["uid"], name), bool(source.get("readOnly"))
        else:
            source, name, mode = persistent["spec"]["csi"], persistent["metadata"]["name"], csi.PERSISTENT
            handle = source["volumeHandle"]
            is_read_only = bool((volume.get("persistentVolumeClaim") or {}).get("readOnly"))
        csi_driver = self._csi_drivers.store.get(source["driver"])
        if problem := csi.explain_unsupported_mode(source["driver"], csi_driver, mode):
            raise MountFailure.of_step("MountVolume.SetUp", name, problem)
        found = CsiVolume(
            source["driver"],
            handle,
            name,
            is_block=persistent is not None and persistent["spec"].get("volumeMode") == "Block",
            is_ephemeral=persistent is None,
            is_attached=persistent is not None and csi.is_attach_required(csi_driver),
        )
        return VolumeUse(pod, found, source, persistent, is_read_only)

    async def build_request(self, use: VolumeUse, publish_context: Mapping[str, str]) -> MountRequest:
        """Raises ConfigError, DriverError, ApiError or TransportError."""
        volume, source = use.volume, use.source
        csi_driver = self._csi_drivers.store.get(volume.driver)
        capabilities = await self.read_capabilities(volume.driver)
        must_stage = not volume.is_ephemeral and _RPC.STAGE_UNSTAGE_VOLUME in capabilities
        security = use.pod["spec"].get("securityContext") or {}
        group = None if volume.is_block else security.get("fsGroup")
        is_group_set_by_driver = _RPC.VOLUME_MOUNT_GROUP in capabilities
        must_set_group = (
            not use.is_read_only
            and not is_group_set_by_driver
            and csi.must_set_group(csi_driver, fs_type=source.get("fsType") or "", access_modes=use.access_modes)
        )
        token_attributes, token_secrets = await self._request_tokens(use.pod, csi_driver)
        spec = spec_of(csi_driver or {})
        pod_attributes = (
            csi.build_pod_attributes(use.pod, is_ephemeral=volume.is_ephemeral) if spec.get("podInfoOnMount") else {}
        )
        return MountRequest(
            volume,
            use.pod["metadata"]["uid"],
            csi.build_capability(
                use.access_modes,
                is_block=volume.is_block,
                fs_type=source.get("fsType") or "",
                mount_options=(use.persistent or {"spec": {}})["spec"].get("mountOptions") or (),
                group=group if is_group_set_by_driver else None,
                knows_single_writers=_RPC.SINGLE_NODE_MULTI_WRITER in capabilities,
            ),
            must_stage,
            use.is_read_only,
            publish_context,
            attributes=source.get("volumeAttributes") or {},
            pod_attributes={**pod_attributes, **token_attributes},
            stage_secrets=await self.read_secret(use, "nodeStageSecretRef") if must_stage else {},
            publish_secrets={**await self.read_secret(use, "nodePublishSecretRef"), **token_secrets},
            group=group if must_set_group else None,
            group_only_on_mismatch=security.get("fsGroupChangePolicy") == "OnRootMismatch",
        )

    async def read_secret(self, use: VolumeUse, field: str) -> dict[str, str]:
        reference = use.source.get(field)
        if not reference:
            return {}
        namespace, name = reference.get("namespace") or use.pod["metadata"]["namespace"], reference["name"]
        _, secrets = await self._sources.fetch(namespace, [Reference("Secret", name, False)])
        what = f"fetching {field[0].upper()}{field[1:]} {namespace}/{name} failed"
        if name not in secrets:
            raise ConfigError(f'{what}: secrets "{name}" not found')
        try:
            return {key: value.decode() for key, value in secret_data(secrets[name]).items()}
        except UnicodeDecodeError as error:
            raise ConfigError(f"{what}: CSI requires values in UTF-8") from error

    async def _request_tokens(
        self, pod: Object, csi_driver: Object | None
    ) -> tuple[Mapping[str, str], Mapping[str, str]]:
        """Returns the service account tokens that the driver needs, as attributes or as secrets."""
        spec = spec_of(csi_driver or {})
        tokens = {}
        for request in spec.get("tokenRequests") or ():
            audience = request.get("audience") or ""
            lifetime_s = int(request.get("expirationSeconds") or TOKEN_EXPIRATION_S)
            token = await self._sources.token(pod, TokenRequest(audience, lifetime_s))
            tokens[audience] = {"token": token.value, "expirationTimestamp": token.expiration}
        if not tokens:
            return {}, {}
        found = {csi.TOKENS: json.dumps(tokens, separators=(",", ":"))}
        return ({}, found) if spec.get("serviceAccountTokenInSecrets") else (found, {})
