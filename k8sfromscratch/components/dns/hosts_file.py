"""Reads the file of the Corefile's directive `hosts`, and reads it again when it changes."""

import asyncio
import logging
from collections.abc import Callable

from k8sfromscratch.components.dns.decisions.hosts import HostsSettings, HostsTable, build_table
from k8sfromscratch.components.dns.metrics import DnsMetrics

log = logging.getLogger(__name__)


class HostsFile:
    """The names of one `hosts` directive."""

    def __init__(self, settings: HostsSettings, read_file: Callable[[str], str], metrics: DnsMetrics) -> None:
        """`read_file` returns the content of a file that the Corefile names, and raises OSError."""
        self.settings, self._read_file, self._metrics = settings, read_file, metrics
        self._content = ""
        self.table = HostsTable()
        self.read()

    def read(self) -> bool:
        """Reads the file if it exists. Returns whether its content has changed."""
        try:
            content = self._read_file(self.settings.file)
        except OSError as error:
            if not isinstance(error, FileNotFoundError):
                log.warning("reading %s: %s", self.settings.file, error)
            content = ""
        is_changed = content != self._content or not self.table.addresses
        if is_changed:
            self._content, self.table = content, build_table(self.settings, content)
            self._metrics.hosts_entries.labels(self.settings.file).set(sum(map(len, self.table.addresses.values())))
        return is_changed

    async def follow(self, on_change: Callable[[], None]) -> None:
        """Checks the file periodically until canceled."""
        while self.settings.reload_s:
            await asyncio.sleep(self.settings.reload_s)
            if self.read():
                on_change()
