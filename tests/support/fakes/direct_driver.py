"""Calls the services of a CSI driver in the same process, for tests on virtual time."""

from typing import Any

from k8sfromscratch.node_interfaces.csi.driver import DriverError
from k8sfromscratch.node_interfaces.csi.messages import messages
from k8sfromscratch.node_interfaces.csi.server import Rejected
from tests.support.faults.killer import Killer


class DirectDriver:
    """Replaces `node_interfaces.csi.driver.Driver`. With a `killer`, each request that changes something is a step."""

    def __init__(self, *services: object, killer: Killer | None = None) -> None:
        self._services, self._killer = services, killer

    async def call(self, service: str, method: str, /, **fields: Any) -> Any:
        """Returns the response message. Raises DriverError, or StopIteration if no service has the method."""
        is_step = self._killer is not None and method.startswith(("Create", "Delete"))
        found = next(getattr(each, method) for each in self._services if hasattr(each, method))
        if self._killer is not None and is_step:
            await self._killer.step()
        try:
            answer = await found(getattr(messages, f"{method}Request")(**fields))
        except Rejected as error:
            raise DriverError(error.code, str(error)) from error
        if self._killer is not None and is_step:
            await self._killer.step()
        return answer
