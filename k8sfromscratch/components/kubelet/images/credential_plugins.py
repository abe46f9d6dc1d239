"""Runs credential providers and caches their answers. `decisions.credential_providers` defines the protocol."""

import asyncio
import logging
import os
from collections.abc import Sequence
from pathlib import Path

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.images.decisions.credential_providers import (
    InvalidProviderConfig,
    Provider,
    ProviderAnswer,
    build_request,
    list_cache_keys,
    parse_answer,
    parse_providers,
)
from k8sfromscratch.core.images.registry_credentials import Entry, is_matched_by

log = logging.getLogger(__name__)

TIMEOUT_S = 60.0


class PluginFailed(Exception):
    """A credential provider returned no usable answer."""


def read_providers(config: Path, directory: Path) -> list[Provider]:
    """Reads the configuration: a file, or all files of a directory. Raises OSError or InvalidProviderConfig."""
    files = (
        sorted(path for path in config.iterdir() if path.suffix in (".json", ".yaml", ".yml"))
        if config.is_dir()
        else [config]
    )
    providers = [provider for path in files for provider in parse_providers(path.read_bytes())]
    names = [provider.name for provider in providers]
    for name in names:
        if names.count(name) > 1:
            raise InvalidProviderConfig(f"provider name {name} is not unique")
        if not os.access(directory / name, os.X_OK):
            raise InvalidProviderConfig(f"{directory / name} is not an executable program")
    return providers


class CredentialPlugins:
    """The credential providers of one node."""

    def __init__(self, providers: Sequence[Provider], directory: Path, env: Env) -> None:
        self._providers, self._directory, self._env = providers, directory, env
        self._cache: dict[tuple[str, str], tuple[float, ProviderAnswer]] = {}
        """Answers and their expiry by the provider's name and the cache key."""
        self._locks = {provider.name: asyncio.Lock() for provider in providers}

    async def find(self, image: str) -> tuple[list[Entry], list[str]]:
        """Returns credentials by location for an image, and the reasons why providers failed."""
        entries: list[Entry] = []
        problems = []
        for provider in self._providers:
            if not is_matched_by(image, provider.match_images):
                continue
            try:
                async with self._locks[provider.name]:
                    entries += (await self._ask(provider, image)).entries
            except PluginFailed as error:
                log.error("%s", error)
                problems.append(str(error))
        return entries, problems

    async def _ask(self, provider: Provider, image: str) -> ProviderAnswer:
        now_s = self._env.clock.monotonic()
        self._cache = {key: cached for key, cached in self._cache.items() if cached[0] > now_s}
        for key in list_cache_keys(image):
            if (provider.name, key) in self._cache:
                return self._cache[provider.name, key][1]
        output = await self._run(provider, build_request(provider, image))
        try:
            answer = parse_answer(provider, image, output)
        except (ValueError, AttributeError, TypeError) as error:
            raise PluginFailed(f"credential provider {provider.name}: {error}") from error
        if answer.cache_s > 0:
            self._cache[provider.name, answer.cache_key] = (now_s + answer.cache_s, answer)
        return answer

    async def _run(self, provider: Provider, request: bytes) -> bytes:
        """Runs the program and returns its output. Raises PluginFailed."""
        pipe = asyncio.subprocess.PIPE
        path, variables = self._directory / provider.name, {**os.environ, **provider.environment}
        try:
            process = await asyncio.create_subprocess_exec(
                path, *provider.args, stdin=pipe, stdout=pipe, stderr=pipe, env=variables
            )
        except OSError as error:
            raise PluginFailed(f"credential provider {provider.name}: {error}") from error
        try:
            async with asyncio.timeout(TIMEOUT_S):
                output, errors = await process.communicate(request)
        except TimeoutError as error:
            raise PluginFailed(f"credential provider {provider.name} did not end within {TIMEOUT_S:g} s") from error
        finally:
            if process.returncode is None:
                process.kill()
                await process.wait()
        if process.returncode != 0:
            text = errors.decode(errors="replace").strip()
            raise PluginFailed(f"credential provider {provider.name} exited with {process.returncode}: {text}")
        return output
