"""Loads the file of --encryption-provider-config, and reloads it when it changes.

If a changed file is invalid, or one of its KMS plugins does not work, the apiserver logs the error and keeps the previous
configuration.
"""

import asyncio
import hashlib
import logging
from pathlib import Path

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.configuration_file import decode_yaml, read_content
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.components.apiserver.encryption.decisions.configuration import EncryptionConfiguration, Provider
from k8sfromscratch.components.apiserver.encryption.kms import KmsProvider
from k8sfromscratch.components.apiserver.encryption.providers import ValueProvider, local_providers
from k8sfromscratch.components.apiserver.encryption.storage import EncryptedStorage, Rules
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.storage.interface import Storage

log = logging.getLogger(__name__)

RELOAD_EVERY_S = 10.0
CLOSE_AFTER_S = 20.0
"""How long the plugins of a replaced configuration remain usable, because reads can still use them. It is twice the
longest KMS timeout.
"""


class LoadedConfiguration:
    """The providers of one configuration file. Polls its KMS plugins between `start` and `stop`."""

    def __init__(self, configuration: EncryptionConfiguration, env: Env) -> None:
        self.plugins: list[KmsProvider] = []
        made: dict[int, list[ValueProvider]] = {}

        def providers_of(provider: Provider) -> list[ValueProvider]:
            """Returns the same objects for each use of an element, because several resources can share it."""
            if id(provider) not in made:
                if provider.kms is not None:
                    self.plugins.append(KmsProvider(provider.kms, env))
                    made[id(provider)] = [self.plugins[-1]]
                else:
                    made[id(provider)] = local_providers(provider, env.rng.randbytes)
            return made[id(provider)]

        self.rules = Rules(
            {
                resource: [each for provider in providers for each in providers_of(provider)]
                for resource, providers in configuration.group_providers().items()
            }
        )
        self._polls = Supervisor(env, "kube-apiserver")

    async def start(self) -> None:
        """Polls each plugin once, then starts the periodic polls. Plugins that fail may start later, so this does not
        raise an error.
        """
        await asyncio.gather(*(plugin.refresh() for plugin in self.plugins))
        for plugin in self.plugins:
            self._polls.start(f"KMS provider {plugin.name}", plugin.run)

    def problem(self) -> str | None:
        return (
            "; ".join(f"{plugin.name}: {plugin.problem}" for plugin in self.plugins if plugin.problem is not None)
            or None
        )

    async def stop(self) -> None:
        await self._polls.stop()
        await asyncio.gather(*(plugin.close() for plugin in self.plugins))


class EncryptionService:
    """Encryption at rest. The apiserver uses `storage` in place of the store without encryption."""

    def __init__(self, inner: Storage, path: Path, env: Env, *, reload: bool = False) -> None:
        """Reads the file `path`, and again when it changes if `reload` is set. Raises ConfigurationError."""
        self._path, self._env, self._reload = path, env, reload
        content = read_content(path)
        self._seen = _digest(content)
        """The hash of the last read content. An error in the file is logged only once."""
        self._loaded = LoadedConfiguration(EncryptionConfiguration.parse(decode_yaml(content)), env)
        self._tasks = Supervisor(env, "kube-apiserver")
        self._replaced: set[asyncio.Task[None]] = set()
        self.storage = EncryptedStorage(inner, self._loaded.rules)

    async def start(self) -> None:
        await self._loaded.start()
        if self._reload:
            self._tasks.start("encryption configuration", self._follow)

    async def stop(self) -> None:
        await self._tasks.stop()
        replaced = list(self._replaced)
        for ending in replaced:
            ending.cancel()
        await asyncio.gather(*replaced, return_exceptions=True)
        await self._loaded.stop()

    def problem(self) -> str | None:
        """Returns the error of the health check `kms-providers`, or None."""
        return self._loaded.problem()

    async def reload(self) -> bool:
        """Applies the configuration file if its content has changed. Returns true if it was applied.

        Raises ConfigurationError if the file is invalid or a KMS plugin does not work. An invalid file raises only
        once; until it changes, the next calls return false.
        """
        content = read_content(self._path)
        seen, self._seen = self._seen, _digest(content)
        if self._seen == seen:
            return False
        configured = LoadedConfiguration(EncryptionConfiguration.parse(decode_yaml(content)), self._env)
        await configured.start()
        if problem := configured.problem():
            await configured.stop()
            self._seen = seen  # the file is valid, so the next call tries it again
            raise ConfigurationError(problem)
        replaced, self._loaded = self._loaded, configured
        self.storage.rules = configured.rules
        ending = asyncio.create_task(_end_later(replaced))
        self._replaced.add(ending)
        ending.add_done_callback(self._replaced.discard)
        return True

    async def _follow(self) -> None:
        while True:
            await asyncio.sleep(RELOAD_EVERY_S)
            try:
                if await self.reload():
                    log.info("reloaded the encryption configuration %s", self._path)
            except ConfigurationError as error:
                log.error(
                    "kept the previous encryption configuration, because %s cannot be used: %s", self._path, error
                )


async def _end_later(replaced: LoadedConfiguration) -> None:
    try:
        await asyncio.sleep(CLOSE_AFTER_S)
    finally:
        await replaced.stop()


def _digest(content: bytes) -> str:
    """Returns a hash to detect changes. The content itself contains keys and should not stay in memory."""
    return hashlib.sha256(content).hexdigest()
