"""Helpers that several tests share. Subject: kubelet, pod storage."""


class RuntimeWithoutContainers:
    async def usage(self) -> list:
        return []
