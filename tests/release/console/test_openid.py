"""Users sign in to the console with a real OpenID provider, which the cluster trusts."""

import asyncio
import json
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urljoin, urlsplit

import pytest
import requests
from playwright.sync_api import Browser, Page, expect

from k8sfromscratch.tools.console.openid_provider import ProviderError, ProviderSettings, discover
from tests.support.programs.console_page import Console, open_tab, run_console
from tests.support.programs.kfs_process import Up, kfs_up
from tests.support.programs.openid_provider import (
    PACKAGE,
    OpenIdProvider,
    build_authentication,
    run_openid_provider,
)
from tests.support.requirements import skip_or_fail

REVIEW = '{"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}'
BRIEF_LIFETIME_S = 8
"""The lifetime of the ID tokens of the client `brief`."""


@pytest.fixture(scope="module")
def providers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[OpenIdProvider, OpenIdProvider]]:
    """The clock of the second provider is wrong."""
    if not PACKAGE.exists():
        skip_or_fail("the npm packages of the console: run `make console`")
    folder = tmp_path_factory.mktemp("providers")
    with run_openid_provider(folder / "1") as first, run_openid_provider(folder / "2", behind_s=3000) as second:
        yield first, second


@pytest.fixture(scope="module")
def provider(providers: tuple[OpenIdProvider, OpenIdProvider]) -> OpenIdProvider:
    return providers[0]


@pytest.fixture(scope="module")
def up(providers: tuple[OpenIdProvider, OpenIdProvider], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Up]:
    home = tmp_path_factory.mktemp("cluster")
    file = home / "authentication.yaml"
    file.write_text(build_authentication(*providers))
    with kfs_up(home, f"--authentication-config={file}") as running:
        running.run("kubectl", "create", "namespace", "shop")
        running.run("kubectl", "create", "configmap", "prices", "--namespace=shop")
        running.run(
            "kubectl",
            "create",
            "rolebinding",
            "ann",
            "--clusterrole=view",
            "--user=ann@example.com",
            "--namespace=shop",
        )
        yield running


def list_flags(provider: OpenIdProvider, client_id: str = "console") -> list[str]:
    return [
        f"--oidc-issuer-url={provider.url}",
        f"--oidc-client-id={client_id}",
        f"--oidc-ca-file={provider.ca_file}",
    ]


class Gateway:
    """Uses the gateway as the page does."""

    def __init__(self, console: Console, provider: OpenIdProvider) -> None:
        self.authority, self.provider = urlsplit(console.take_address()).netloc, provider

    def ask(self, path: str, *, method: str = "GET", body: str | None = None, token: str = "") -> tuple[int, dict]:
        connection = HTTPConnection(self.authority, timeout=30)
        headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, json.loads(response.read())
        finally:
            connection.close()

    def begin(self) -> tuple[str, str]:
        """Returns the secret of a new attempt, and the URL of the provider."""
        status, begun = self.ask("/console/openid/begin", method="POST")
        assert status == 200
        return begun["attempt"], begun["url"]

    def finish(self, attempt: str, callback: str) -> tuple[int, dict]:
        return self.ask("/console/openid/finish", method="POST", body=f"{attempt}?{urlsplit(callback).query}")

    def sign_in(self, name: str = "ann") -> tuple[int, dict]:
        attempt, url = self.begin()
        return self.finish(attempt, consent(self.provider, url, name))

    def fetch_user(self, token: str) -> tuple[int, str]:
        path = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
        status, answer = self.ask(path, method="POST", body=REVIEW, token=token)
        return status, answer["status"]["userInfo"]["username"] if status == 201 else answer["message"]


def consent(provider: OpenIdProvider, url: str, name: str) -> str:
    """Fills the provider's forms as a user does. Returns the URL to which the provider sends the browser back."""
    with requests.Session() as session:
        session.trust_env, session.verify = False, str(provider.ca_file)
        answer = session.get(url, allow_redirects=False)
        while True:
            while answer.is_redirect:
                target = urljoin(answer.url, answer.headers["location"])
                if not target.startswith(provider.url):
                    return target
                answer = session.get(target, allow_redirects=False)
            assert answer.ok, answer.text
            prompt = re.search(r'name="prompt" value="(\w+)"', answer.text)[1]
            action = re.search(r'action="([^"]+)"', answer.text)[1]
            form = {"prompt": prompt, **({"login": name, "password": "any"} if prompt == "login" else {})}
            answer = session.post(urljoin(answer.url, action), form, allow_redirects=False)


@contextmanager
def open_gateway(up: Up, provider: OpenIdProvider, client_id: str = "console", *argv: str) -> Iterator[Gateway]:
    with run_console(up.kubeconfig, *list_flags(provider, client_id), *argv) as console:
        yield Gateway(console, provider)


@pytest.fixture(scope="module")
def gateway(up: Up, provider: OpenIdProvider) -> Iterator[Gateway]:
    with open_gateway(up, provider) as running:
        yield running


def test_a_session_has_the_permissions_of_its_user_until_it_ends(gateway: Gateway) -> None:
    status, session = gateway.sign_in()
    assert status == 200 and session["token"].count(".") == 0, "the page gets no token of the provider"
    token = session["token"]
    assert gateway.fetch_user(token) == (201, "ann@example.com")
    assert gateway.ask("/api/v1/namespaces/shop/configmaps/prices", token=token)[0] == 200
    assert gateway.ask("/console/why?target=configmaps/prices&namespace=shop", token=token)[0] == 200
    assert gateway.ask("/api/v1/namespaces/default/configmaps", token=token)[0] == 403
    assert gateway.ask("/console/openid/end", method="POST", token=token)[0] == 200
    assert gateway.fetch_user(token)[0] == 401


def test_the_issuer_url_must_be_that_of_the_discovery_document(provider: OpenIdProvider) -> None:
    """Otherwise, the apiserver would reject the provider's tokens."""
    with pytest.raises(ProviderError, match="use exactly this URL"):
        asyncio.run(discover(ProviderSettings(f"{provider.url}/", "console", ca_file=str(provider.ca_file))))


def test_the_credentials_of_the_kubeconfig_are_not_used(gateway: Gateway) -> None:
    assert gateway.ask("/api/v1/nodes")[0] == 401
    assert gateway.ask("/console/session", method="POST", body="")[0] == 401


def test_an_answer_works_once_and_only_for_its_attempt(gateway: Gateway) -> None:
    """Another website could otherwise sign the user in as somebody else."""
    attempt, url = gateway.begin()
    callback = consent(gateway.provider, url, "mallory")
    other, _ = gateway.begin()
    for wrong in ("", "guess", other):
        status, answer = gateway.finish(wrong, callback)
        assert status == 400 and "sign in again" in answer["message"]
    assert gateway.finish(attempt, callback)[0] == 200
    assert gateway.finish(attempt, callback)[0] == 400


def test_a_refusal_of_the_provider_is_shown(gateway: Gateway) -> None:
    attempt, url = gateway.begin()
    state = re.search(r"state=([^&]+)", url)[1]
    answer = f"error=access_denied&error_description=not+today&state={state}&iss={gateway.provider.url}"
    status, shown = gateway.finish(attempt, f"http://127.0.0.1/?{answer}")
    assert status == 400 and shown["message"].endswith("refuses the sign-in: access_denied: not today")


@pytest.fixture
def secret(tmp_path: Path) -> str:
    """The flag with the secret of the client `brief`."""
    (tmp_path / "secret").write_text("a secret: 1%\n")
    return f"--oidc-client-secret-file={tmp_path / 'secret'}"


def test_an_expired_token_is_replaced(up: Up, provider: OpenIdProvider, secret: str) -> None:
    with open_gateway(up, provider, "brief", secret, "--oidc-scopes=email,offline_access") as gateway:
        token = gateway.sign_in()[1]["token"]
        threading.Event().wait(BRIEF_LIFETIME_S + 1)  # the provider and the apiserver use the real clock
        assert gateway.fetch_user(token) == (201, "ann@example.com")


def test_the_page_works_while_its_token_is_refreshed_twice(
    page: Page, up: Up, provider: OpenIdProvider, secret: str
) -> None:
    with open_gateway(up, provider, "brief", secret) as gateway:
        page.goto(f"http://{gateway.authority}/#/types/core/configmaps")
        sign_in_at_provider(page, "ann")
        open_namespace(page, "shop")
        for name in ("after-one-lifetime", "after-two-lifetimes"):
            page.wait_for_timeout((BRIEF_LIFETIME_S + 1) * 1000)
            up.run("kubectl", "create", "configmap", name, "--namespace=shop")
            page.reload()
            expect(page.get_by_role("link", name=name)).to_be_visible()


def test_a_token_that_the_cluster_rejects_is_explained(up: Up, provider: OpenIdProvider) -> None:
    with open_gateway(up, provider, "other") as gateway:
        status, answer = gateway.sign_in()
        assert status == 401 and "must accept this issuer with the audience 'other'" in answer["message"]


def test_a_wrong_clock_is_explained(up: Up, providers: tuple[OpenIdProvider, OpenIdProvider], secret: str) -> None:
    with open_gateway(up, providers[1], "brief", secret) as gateway:
        status, answer = gateway.sign_in()
        assert status == 401 and re.search(r"its clock is 30\d\d s ahead of that of https", answer["message"])


def sign_in_at_provider(page: Page, name: str) -> None:
    page.get_by_role("button", name="Sign in with 127.0.0.1").click()
    page.locator("[name=login]").fill(name)
    page.locator("[name=password]").fill("any")
    page.get_by_role("button", name="Sign-in").click()
    page.get_by_role("button", name="Continue").click()


def open_namespace(page: Page, name: str) -> None:
    page.get_by_label("Name of a namespace").fill(name)
    page.get_by_role("button", name="Open").click()


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    """An empty tab, which accepts the provider's certificate."""
    with open_tab(browser, ignore_https_errors=True) as opened:
        opened.context.route("https://fonts.googleapis.com/**", lambda route: route.abort())
        yield opened


def test_a_user_signs_in_with_the_browser(page: Page, gateway: Gateway) -> None:
    page.goto(f"http://{gateway.authority}/#/types/core/configmaps")
    sign_in_at_provider(page, "ann")
    open_namespace(page, "shop")
    expect(page.get_by_role("link", name="prices")).to_be_visible()
    assert page.url == f"http://{gateway.authority}/#/types/core/configmaps", "the address contains no code"
    kept = page.evaluate("JSON.stringify([{...sessionStorage}, {...localStorage}, document.cookie])")
    assert not re.search(r"eyJ[\w-]+\.", kept), "the page keeps no token of the provider"

    page.locator("summary", has_text="ann@example.com").click()
    page.get_by_role("button", name="Sign in as another user").click()
    with page.expect_popup() as opened:
        page.get_by_role("link", name="sign out of 127.0.0.1").click()
    opened.value.get_by_role("button", name="Yes, sign me out").click()
    expect(opened.value.get_by_text("Sign-out Success")).to_be_visible()
    sign_in_at_provider(page, "bob")
    open_namespace(page, "shop")
    expect(page.get_by_role("alert")).to_contain_text("bob@example.com")

    page.evaluate("sessionStorage.clear()")
    page.goto(f"http://{gateway.authority}/console/callback?code=stolen&state=guess")
    expect(page.get_by_role("alert")).to_contain_text("this sign-in did not begin in this tab")
    assert page.url == f"http://{gateway.authority}/"


def test_a_provider_that_does_not_answer_is_reported_at_the_start(up: Up) -> None:
    command = [sys.executable, "-m", "k8sfromscratch.cli", "console", "--no-browser", f"--kubeconfig={up.kubeconfig}"]
    flags = ["--oidc-issuer-url=https://127.0.0.1:1", "--oidc-client-id=console"]
    done = subprocess.run([*command, *flags], capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stderr.count("\n")) == (1, 1) and "cannot be reached" in done.stderr
