"""Changes volumes whose claims select another VolumeAttributesClass. `components.csi_sidecar.decisions.modification` describes the steps."""

from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES
from k8sfromscratch.client import split_key
from k8sfromscratch.components.csi_sidecar.context import Context, create_worker, has_new_request
from k8sfromscratch.components.csi_sidecar.decisions import modification
from k8sfromscratch.components.csi_sidecar.decisions.csi_provisioning import ParameterError
from k8sfromscratch.node_interfaces.csi.driver import DriverError


class Modifier:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._claims = context.informers.get(PERSISTENT_VOLUME_CLAIMS)
        self._volumes = context.informers.get(PERSISTENT_VOLUMES)
        self._worker = create_worker("modifier", context.env, self._sync)

    async def run(self) -> None:
        """Runs until canceled. The caches must be filled."""
        self._claims.add_handler(self._on_claim)
        await self._worker.run()

    def _on_claim(self, old: Object | None, new: Object | None) -> None:
        is_new = new is not None and has_new_request(old, new, "phase", "currentVolumeAttributesClassName")
        if new is not None and is_new and modification.find_target(new):
            self._worker.queue.add(key_of(new))

    async def _sync(self, key: str) -> None:
        context, (namespace, name) = self._context, split_key(key)
        if self._claims.store.get(key) is None:
            return
        claim = await context.client.get(PERSISTENT_VOLUME_CLAIMS, name, namespace)
        target, volume = modification.find_target(claim), self._volumes.store.get(claim["spec"].get("volumeName") or "")
        if not target or volume is None or not await context.is_responsible(volume):
            return
        volume_name = volume["metadata"]["name"]
        try:
            parameters = await context.read_attributes(target)
        except ParameterError as error:
            claim = await context.write_status(
                claim, modification.begin(claim, target, modification.PENDING, context.now())
            )
            context.events.event(claim, "Warning", "VolumeModifyFailed", str(error))
            raise
        claim = await context.write_status(
            claim, modification.begin(claim, target, modification.IN_PROGRESS, context.now())
        )
        text = f"external resizer is modifying volume {volume_name} with vac {target}"
        context.events.event(claim, "Normal", "VolumeModify", text)
        source = volume["spec"]["csi"]
        try:
            await context.driver.call(
                "Controller",
                "ControllerModifyVolume",
                volume_id=source["volumeHandle"],
                secrets=await context.read_secret(source.get("controllerExpandSecretRef")),
                mutable_parameters=parameters,
            )
        except DriverError as error:
            is_infeasible = error.is_infeasible
            status = modification.fail(claim, target, str(error), context.now(), is_infeasible=is_infeasible)
            await context.write_status(claim, status)
            context.events.event(claim, "Warning", "VolumeModifyFailed", str(error))
            if is_infeasible:
                return  # until the user selects another class
            raise
        patch = {"spec": {"volumeAttributesClassName": target}}
        await context.client.patch(PERSISTENT_VOLUMES, volume_name, patch)
        await context.write_status(claim, modification.finish(claim, target))
        text = f"external resizer modified volume {volume_name} with vac {target} successfully"
        context.events.event(claim, "Normal", "VolumeModifySuccessful", text)
