"""Controllers for tokens in Secrets: those of service accounts, and bootstrap tokens."""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object, is_deleting, key_of
from k8sfromscratch.api.registry import CONFIG_MAPS, SECRETS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Informer
from k8sfromscratch.components.controller_manager.controller import Context, Controller, Trigger, index_by, own_key
from k8sfromscratch.components.controller_manager.decisions.identity import bootstrap_tokens
from k8sfromscratch.core import objects
from k8sfromscratch.core.bootstrap_tokens import NAMESPACE, SECRET_TYPE
from k8sfromscratch.core.identity import serviceaccount_token
from k8sfromscratch.core.plan import Plan


def serviceaccount_token_controller(context: Context) -> Controller:
    """Requests the tokens from the apiserver, which has the key that signs them."""
    accounts = context.informers.get(SERVICE_ACCOUNTS)
    secrets = context.informers.get(SECRETS, field_selector=f"type={serviceaccount_token.SECRET_TYPE}")
    find_secrets = index_by(
        secrets,
        "account",
        lambda secret: (f"{objects.namespace(secret)}/{serviceaccount_token.account_name_of(secret)}",),
    )

    def secrets_of(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the Secrets of a service account that was created or deleted."""
        changed = (new or old) if old is None or new is None or objects.uid(old) != objects.uid(new) else None
        return () if changed is None else map(key_of, find_secrets(key_of(changed)))

    async def account_of(secret: Object) -> Object | None:
        """Returns the service account, or None.

        If the cache does not contain it, reads it from the apiserver, since the plan deletes Secrets without an
        account.
        """
        name, namespace = serviceaccount_token.account_name_of(secret), objects.namespace(secret)
        known = accounts.store.get(f"{namespace}/{name}")
        if known is not None or not name:
            return known
        try:
            return await context.client.get(SERVICE_ACCOUNTS, name, namespace)
        except NotFound:
            return None

    async def plan(key: str, now: datetime) -> Plan:
        secret = secrets.store.get(key)
        if secret is None or is_deleting(secret):
            return Plan()
        account = await account_of(secret)
        token = ""
        if serviceaccount_token.needs_token(secret, account):
            request = serviceaccount_token.build_token_request(secret)
            answer = await context.client.create(
                SERVICE_ACCOUNTS, request, name=serviceaccount_token.account_name_of(secret), subresource="token"
            )
            token = answer["status"]["token"]
        return serviceaccount_token.plan(secret, account, context.options.root_ca, token)

    return Controller(
        "serviceaccount-token-controller", plan, (Trigger(secrets, own_key), Trigger(accounts, secrets_of))
    )


def bootstrap_signer_controller(context: Context) -> Controller:
    secrets = _watch_bootstrap_tokens(context)
    published = context.informers.get(CONFIG_MAPS, namespace="kube-public", field_selector="metadata.name=cluster-info")

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        return ("kube-public/cluster-info",)

    async def plan(key: str, now: datetime) -> Plan:
        return bootstrap_tokens.plan_signatures(published.store.get(key), secrets.store.list(), now)

    return Controller("bootstrap-signer-controller", plan, (Trigger(secrets, keys_of), Trigger(published, keys_of)))


def token_cleaner_controller(context: Context) -> Controller:
    secrets = _watch_bootstrap_tokens(context)

    async def plan(key: str, now: datetime) -> Plan:
        return bootstrap_tokens.plan_cleaning(secrets.store.get(key), now)

    return Controller("token-cleaner-controller", plan, (Trigger(secrets, own_key),))


def _watch_bootstrap_tokens(context: Context) -> Informer:
    return context.informers.get(SECRETS, namespace=NAMESPACE, field_selector=f"type={SECRET_TYPE}")
