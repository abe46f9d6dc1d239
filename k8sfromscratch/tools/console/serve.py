"""Starts the gateway of `kfs console`, opens the browser, and waits for Ctrl-C."""

import argparse
import asyncio
import tempfile
import webbrowser
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from k8sfromscratch.client.kubeconfig import Access, load_kubeconfig, transport_for
from k8sfromscratch.client.kubeconfig_files import find_kubeconfig
from k8sfromscratch.component_base import watchdog
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.answer import answer
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.tools.console.assets import build_if_missing, load_assets
from k8sfromscratch.tools.console.gateway import Gateway
from k8sfromscratch.tools.console.sign_in import SignIn

if TYPE_CHECKING:
    from k8sfromscratch.tools.console.openid_sessions import OpenIdSessions

HOST = "127.0.0.1"


async def serve_console(arguments: argparse.Namespace) -> None:
    """Raises Fatal, and OSError if the port is in use."""
    access = load_kubeconfig(arguments.kubeconfig or find_kubeconfig(), context=arguments.context)
    build_if_missing()
    openid = None
    if arguments.oidc_issuer_url:
        access = access.without_credentials()
        openid = await connect_provider(arguments, access)
    sign_in = SignIn()
    state = {"server": access.server, "namespace": access.namespace}
    gateway = Gateway(
        access, load_assets(), sign_in, state, lambda: print(f"another window: {address()}", flush=True), openid
    )
    stop = asyncio.Event()
    watchdog.watch_event_loop("kfs", lambda which: stop.set())
    async with AsyncExitStack() as stack:
        stack.push_async_callback(gateway.close)
        server = await serve(partial(answer, gateway.handle), host=HOST, port=arguments.port)
        stack.push_async_callback(server.close, grace_s=0)

        def address() -> str:
            return f"http://{HOST}:{server.port}/{'' if openid else f'#key={sign_in.key}'}"

        print(f"console of {access.server}: {address()}", flush=True)
        if not arguments.no_browser:
            page = stack.enter_context(write_redirect(address()))
            await asyncio.to_thread(webbrowser.open, page.as_uri())
        await stop.wait()


async def connect_provider(arguments: argparse.Namespace, access: Access) -> "OpenIdSessions":
    """Lets users sign in with the OpenID provider in the flags. Raises Fatal."""
    # Imported only if it is used, because most users have a kubeconfig with credentials.
    from k8sfromscratch.tools.console.openid_provider import ProviderError, ProviderSettings, discover
    from k8sfromscratch.tools.console.openid_sessions import OpenIdSessions

    secret_file: Path | None = arguments.oidc_client_secret_file
    try:
        settings = ProviderSettings(
            arguments.oidc_issuer_url,
            arguments.oidc_client_id,
            secret_file.read_text().strip() if secret_file else "",
            arguments.oidc_scopes,
            arguments.oidc_ca_file,
        )
        return OpenIdSessions(await discover(settings), transport_for(access))
    except ProviderError as error:
        raise StartError(f"--oidc-issuer-url: {error}") from error
    except OSError as error:
        raise StartError(f"--oidc-client-secret-file={secret_file}: {error.strerror}") from error


@contextmanager
def write_redirect(address: str) -> Iterator[Path]:
    """Writes a page that only this user can read, and that leads to the address.

    All users of a machine can read the arguments of the browser's process. These must not contain the key.
    """
    with tempfile.TemporaryDirectory(prefix="kfs-console-") as folder:  # only its owner has access
        page = Path(folder) / "open.html"
        page.write_text(f'<!doctype html><meta http-equiv="refresh" content="0; url={address}">')
        yield page
