"""Reads the Corefile and the files that it names, from two ConfigMaps or from the disk.

    ConfigMap coredns          key Corefile       /etc/coredns/Corefile
                               other keys         /etc/coredns/KEY
    ConfigMap coredns-custom   all keys           /etc/coredns/custom/KEY

Files that are mounted into the pod have the same paths as with CoreDNS.
"""

import glob
import hashlib
import os
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from k8sfromscratch.client import Informer
from k8sfromscratch.components.dns.config import build_corefile
from k8sfromscratch.components.dns.decisions.settings import Configuration, read_configuration

DIRECTORY = "/etc/coredns"
COREFILE = f"{DIRECTORY}/Corefile"


class CorefileSource:
    """Reads the configuration. `read` returns another digest whenever one of its files has changed."""

    def __init__(self, path: str, cluster_domain: str, config_maps: Mapping[str, Informer]) -> None:
        """`config_maps` contains the informers of the ConfigMaps by the directory that their keys appear in."""
        self._path, self._cluster_domain, self._config_maps = path or COREFILE, cluster_domain, config_maps
        self._content: list[str] = []

    def read(self) -> tuple[Configuration, str]:
        """Returns the configuration and the digest of all its files. Raises CorefileError or OSError."""
        try:
            content = self.read_file(self._path)
        except FileNotFoundError:
            if not self._config_maps:
                raise
            content = build_corefile(self._cluster_domain)
        self._content = [content]
        configuration = read_configuration(
            content,
            self._path,
            read_files=self._read_imports,
            read_nameservers=self._read_nameservers,
            environment=os.environ,
        )
        return configuration, hashlib.sha512("\0".join(self._content).encode()).hexdigest()

    def read_file(self, path: str) -> str:
        """Returns the content of a file that the Corefile names. Raises OSError."""
        full = str(Path(self._path).parent / path)
        content = self._list_config_files().get(full)
        return Path(full).read_text(errors="replace") if content is None else content

    def _list_config_files(self) -> dict[str, str]:
        """Returns the contents of the ConfigMaps by path."""
        return {
            f"{directory}/{key}": text
            for directory, informer in self._config_maps.items()
            for config_map in informer.store.list()
            for key, text in (config_map.get("data") or {}).items()
        }

    def _read_imports(self, pattern: str, importing: str) -> Sequence[tuple[str, str]]:
        full = os.path.normpath(Path(importing).parent / pattern)
        files = {path: text for path, text in self._list_config_files().items() if fnmatchcase(path, full)}
        for path in glob.glob(full):
            if os.path.isfile(path):
                files.setdefault(path, Path(path).read_text(errors="replace"))
        self._content += files.values()
        return sorted(files.items())

    def _read_nameservers(self, path: str) -> list[str]:
        """Returns the name servers in a file such as /etc/resolv.conf. Raises OSError."""
        content = self.read_file(path)
        self._content.append(content)
        lines = (line.split() for line in content.splitlines())
        return [words[1] for words in lines if len(words) >= 2 and words[0] == "nameserver"]
