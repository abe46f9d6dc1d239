"""`kfs console`: opens a web console for the cluster of a kubeconfig.

    browser ──http──► gateway on 127.0.0.1 ──https──► apiserver
       │                 │ the kubeconfig's credentials, the token that a user has entered, or the ID token of an
       │                 │ OpenID provider at which the user has signed in
       └── page from `assets`, built from the TypeScript in console/

Every request of the page reaches the apiserver with the credentials of one user, so that the page can only show what
this user may read. The gateway has no permissions and no data of its own.

A process on the user's machine serves the page, and not the apiserver, for these reasons:

- Browsers do not trust the cluster's certificate authority. The first page of a beginner would be a warning.
- Browsers cannot use the client certificate in a kubeconfig.
- The apiserver also serves pages of pods (`…/pods/web/proxy/`). They would have the console's origin and could read its
  token.

`gateway` describes how it keeps other websites and other users of the machine out.

The page measures the use of resources every 10 s while it is open, because the cluster stores no history. The log and
the terminal start with the container in the annotation `kubectl.kubernetes.io/default-container`. A drain asks before
it evicts a pod that has no controller or has an `emptyDir` volume. A sign-in as another user ends the earlier session
and revokes its refresh token, but cannot revoke a token that the user has entered.
"""

import argparse
import asyncio
import sys
from pathlib import Path

from k8sfromscratch import command_options
from k8sfromscratch.component_base import logs
from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.tools.console.serve import serve_console


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--port", type=command_options.parse_port, default=0, help="port on 127.0.0.1 (default: a free port)"
    )
    parser.add_argument("--no-browser", action="store_true", help="only print the address")
    command_options.add_context(parser)
    openid = parser.add_argument_group(
        "OpenID provider", "Users sign in there. The console then uses only the server and the CA of the kubeconfig."
    )
    openid.add_argument(
        "--oidc-issuer-url", default="", help="URL of the provider, as in the apiserver's configuration"
    )
    openid.add_argument("--oidc-client-id", default="", help="ID of the console at the provider")
    openid.add_argument("--oidc-client-secret-file", type=Path, help="file with the secret of this ID, if it has one")
    openid.add_argument(
        "--oidc-scopes",
        type=lambda text: [scope for scope in text.split(",") if scope],
        default=[],
        metavar="SCOPE,…",
        help="requested besides `openid` (default: those of profile, email, groups and offline_access that the provider"
        " supports)",
    )
    openid.add_argument("--oidc-ca-file", default="", help="CA of the provider (default: the system's CAs)")


def run(arguments: argparse.Namespace) -> int:
    """Serves the console until Ctrl-C, and returns the exit code. Prints errors as one line with a remedy."""
    if bool(arguments.oidc_issuer_url) != bool(arguments.oidc_client_id):
        print("kfs: --oidc-issuer-url and --oidc-client-id must be specified together", file=sys.stderr)
        return 2
    logs.setup("WARNING")
    try:
        asyncio.run(serve_console(arguments))
    except OSError as error:
        print(f"kfs: the console cannot listen on port {arguments.port}: {error.strerror or error}", file=sys.stderr)
        return 1
    except Fatal as error:
        print(f"kfs: {error}", file=sys.stderr)
        return 1
    return 0
