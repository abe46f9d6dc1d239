"""Which permissions a user needs to send a request as another user, and the groups that this user then has."""

from collections.abc import Callable

import pytest

from k8sfromscratch.components.apiserver.decisions.authz.impersonation import Denial, Impersonation, impersonate
from k8sfromscratch.core.identity.access import Attributes, Decision, UserInfo

ANN = UserInfo("ann", ("system:authenticated",))
BOT = UserInfo("system:serviceaccount:a:bot", extra={"authentication.kubernetes.io/node-name": ("n1",)})


def allow(*permissions: str) -> Callable[[Attributes], Decision]:
    """Permissions have the form `VERB RESOURCE[/SUBRESOURCE] NAME`. `*` allows all names."""

    def authorize(a: Attributes) -> Decision:
        resource = f"{a.resource}/{a.subresource}" if a.subresource else a.resource
        return Decision(f"{a.verb} {resource} {a.name}" in permissions or f"{a.verb} {resource} *" in permissions)

    return authorize


def ask(wanted: UserInfo, *permissions: str, requester: UserInfo = ANN) -> Impersonation | Denial:
    request = Attributes(requester, "list", "default", "", "v1", "pods")
    return impersonate(wanted, request, allow(*permissions))


@pytest.mark.parametrize(
    ("wanted", "requester", "permissions", "constraint", "groups"),
    [
        (
            UserInfo("eve", ("devs",), "9", {"a.b/why": ("drill",)}),
            ANN,
            [
                "impersonate-on:user-info:list pods *",
                "impersonate:user-info users eve",
                "impersonate:user-info groups devs",
                "impersonate:user-info uids 9",
                "impersonate:user-info userextras/a.b/why drill",
            ],
            "impersonate:user-info",
            ("devs", "system:authenticated"),
        ),
        (
            UserInfo("system:serviceaccount:a:bot"),
            ANN,
            ["impersonate-on:serviceaccount:list pods *", "impersonate:serviceaccount serviceaccounts bot"],
            "impersonate:serviceaccount",
            ("system:serviceaccounts", "system:serviceaccounts:a", "system:authenticated"),
        ),
        (
            UserInfo("system:node:n2"),
            BOT,
            ["impersonate-on:arbitrary-node:list pods *", "impersonate:arbitrary-node nodes n2"],
            "impersonate:arbitrary-node",
            ("system:nodes", "system:authenticated"),
        ),
        (
            UserInfo("system:node:n1"),
            BOT,
            ["impersonate-on:associated-node:list pods *", "impersonate:associated-node nodes *"],
            "impersonate:associated-node",
            ("system:nodes", "system:authenticated"),
        ),
        (UserInfo("eve"), ANN, ["impersonate users eve"], "", ("system:authenticated",)),
        (UserInfo("system:anonymous"), ANN, ["impersonate users *"], "", ("system:unauthenticated",)),
    ],
)
def test_each_mode_needs_all_of_its_permissions(
    wanted: UserInfo, requester: UserInfo, permissions: list[str], constraint: str, groups: tuple[str, ...]
) -> None:
    allowed = ask(wanted, *permissions, requester=requester)
    assert isinstance(allowed, Impersonation)
    assert (allowed.constraint, allowed.user.name, allowed.user.groups) == (constraint, wanted.name, groups)
    for missing in permissions:
        others = [permission for permission in permissions if permission != missing]
        assert isinstance(ask(wanted, *others, requester=requester), Denial), missing


def test_the_permission_applies_only_to_the_allowed_verb() -> None:
    denied = ask(UserInfo("eve"), "impersonate-on:user-info:get pods *", "impersonate:user-info users eve")
    assert isinstance(denied, Denial)
    assert (denied.attributes.verb, denied.attributes.resource) == ("impersonate-on:user-info:list", "pods")


@pytest.mark.parametrize(
    "wanted", [UserInfo("eve", ("system:masters",)), UserInfo("eve", extra={"reason": ("no domain",)})]
)
def test_some_values_need_the_unconstrained_permission(wanted: UserInfo) -> None:
    constrained = ["impersonate-on:user-info:list pods *"] + [
        f"impersonate:user-info {resource} *" for resource in ("users", "groups", "userextras/reason")
    ]
    assert isinstance(ask(wanted, *constrained), Denial)
    legacy = [f"impersonate {resource} *" for resource in ("users", "groups", "userextras/reason")]
    assert isinstance(ask(wanted, *constrained, *legacy), Impersonation)


def test_a_node_with_groups_needs_the_unconstrained_permission() -> None:
    wanted = UserInfo("system:node:n1", ("system:nodes",))
    denied = ask(wanted, "impersonate-on:arbitrary-node:list pods *", "impersonate:arbitrary-node nodes *")
    assert isinstance(denied, Denial) and denied.attributes.verb == "impersonate"
    assert isinstance(ask(wanted, "impersonate users *", "impersonate groups *"), Impersonation)
