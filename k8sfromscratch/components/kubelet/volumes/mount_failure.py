"""The error for a volume that a pod cannot get, with upstream's event reasons and messages."""

from typing import Self

from k8sfromscratch.core.containers.environment import ConfigError

NODE_FULL = "VolumeAttachmentLimitExceeded"


class MountFailure(ConfigError):
    """Its text is the message of the event.

    With the reason NODE_FULL, the node must reject the pod.
    """

    def __init__(self, message: str, reason: str = "FailedMount") -> None:
        super().__init__(message)
        self.reason = reason

    @classmethod
    def of_step(cls, step: str, volume_name: str, error: Exception | str) -> Self:
        """Creates the error of a failed step, such as `MountVolume.SetUp`."""
        reason = "FailedMapVolume" if step.startswith("MapVolume") else "FailedMount"
        return cls(f'{step} failed for volume "{volume_name}" : {error}', reason)

    @classmethod
    def of_claim(cls, volume_name: str, error: Exception | str) -> Self:
        """Creates the error of a volume whose claim or type the kubelet cannot use."""
        return cls(
            f"Unable to attach or mount volumes: unmounted volumes=[{volume_name}], unattached volumes=[], failed to"
            f" process volumes=[{volume_name}]: {error}"
        )

    @classmethod
    def of_attachment(cls, volume_name: str) -> Self:
        """Creates the error of a volume that the controller has not attached to the node in time."""
        return cls(f"Unable to attach or mount volumes: {_describe_unattached(volume_name)}")

    @classmethod
    def of_full_node(cls, volume_name: str) -> Self:
        """Creates the error of a volume whose driver cannot attach more volumes to the node."""
        text = "Node has reached its volume attachment limit, rejecting pod."
        return cls(f"{text} {_describe_unattached(volume_name)}", NODE_FULL)


def _describe_unattached(volume_name: str) -> str:
    return (
        f"unmounted volumes=[{volume_name}], unattached volumes=[{volume_name}], failed to process volumes=[]: timed out"
        " waiting for the condition"
    )
