"""The audit log of an apiserver: a policy, and the backends that receive the events.

    --audit-policy-file ─► Policy ─► RequestAudit (one for each request) ─► --audit-log-path             a line of JSON each
                                                                  └─► --audit-webhook-config-file  EventLists, sent in batches

A backend that fails never fails a request: the loss is logged and counted in apiserver_audit_error_total.
"""

import logging
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Protocol

import orjson
from prometheus_client import CollectorRegistry, Counter

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.configuration_file import decode_yaml, read_content
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.audit.decisions.policy import CachedPolicy, Policy
from k8sfromscratch.components.apiserver.audit.log_file import LogFile
from k8sfromscratch.components.apiserver.audit.record import RequestAudit
from k8sfromscratch.components.apiserver.audit.webhook import Webhook
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.core.configuration import ConfigurationError

log = logging.getLogger(__name__)


class Backend(Protocol):
    name: str

    def write(self, event: bytes) -> None:
        """Logs an Event, which is encoded as JSON, or adds it to a queue. Raises OSError if the Event is lost."""
        ...

    async def run(self) -> None:
        """Sends queued events, or deletes old files, until it is canceled."""
        ...

    async def close(self) -> None: ...


class Auditor:
    def __init__(self, policy: Policy, backends: Sequence[Backend], env: Env, registry: CollectorRegistry) -> None:
        self.policy, self.backends = CachedPolicy(policy), tuple(backends)
        self.clock, self._env = env.clock, env
        self._events = Counter(
            "apiserver_audit_event", "Audit events generated and sent to the audit backends.", registry=registry
        )
        self._errors = Counter(
            "apiserver_audit_error", "Audit events that a backend lost.", ("plugin",), registry=registry
        )

    def new_id(self) -> str:
        return self._env.uid()

    def begin(self, request: Request, info: RequestInfo) -> RequestAudit:
        return RequestAudit(self, request, info)

    def emit(self, event: dict[str, Any]) -> None:
        self._events.inc()
        encoded = orjson.dumps(event)
        for backend in self.backends:
            try:
                backend.write(encoded)
            except OSError as error:
                self.lost(backend.name, 1, error)

    def lost(self, plugin: str, count: int, error: Exception) -> None:
        self._errors.labels(plugin).inc(count)
        log.error("the audit backend %s lost %d events: %s", plugin, count, error)

    async def close(self) -> None:
        for backend in self.backends:
            await backend.close()


MakeAuditor = Callable[[CollectorRegistry], Auditor]


def auditor_from_flags(flags: ApiServerFlags, env: Env) -> MakeAuditor | None:
    """Returns a function that creates the auditor, or None if the flags configure no policy or no backend.

    Raises ConfigurationError.
    """
    if not flags.audit_policy_file:
        if flags.audit_log_path or flags.audit_webhook_config_file:
            log.warning("no --audit-policy-file: no audit events will be recorded")
        return None
    try:
        policy = Policy.parse(decode_yaml(read_content(Path(flags.audit_policy_file))))
    except ConfigurationError as error:
        raise ConfigurationError(f"--audit-policy-file={flags.audit_policy_file}: {error}") from error
    backends: list[Backend] = []
    if flags.audit_log_path:
        backends.append(
            LogFile(
                flags.audit_log_path,
                env.clock,
                size_max_mb=flags.audit_log_maxsize,
                age_max_days=flags.audit_log_maxage,
                backups_max=flags.audit_log_maxbackup,
            )
        )
    if not backends and not flags.audit_webhook_config_file:
        return None

    def make(registry: CollectorRegistry) -> Auditor:
        auditor = Auditor(policy, backends, env, registry)
        if flags.audit_webhook_config_file:
            auditor.backends = (*backends, Webhook(flags.audit_webhook_config_file, auditor.lost))
        return auditor

    return make
