"""The entries of the setting `users`: people and CI jobs with their roles."""

import re
from collections.abc import Sequence
from typing import Annotated, Any, Literal, Self

from pydantic import AfterValidator, Field, SerializerFunctionWrapHandler, model_serializer, model_validator

from k8sfromscratch.provisioning.model.decisions.people import WATCH
from k8sfromscratch.provisioning.model.sections.section import FROM_COMMAS, FROM_YAML, Section

NAME_LENGTH_MAX = 64
"""The limit of a certificate's common name."""
_NAME = re.compile(r"[A-Za-z0-9][-A-Za-z0-9._@]*")
_RESERVED = ("kubernetes-", "kube-", "front-proxy-client", WATCH)
Namespace = Annotated[str, Field(pattern=r"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$")]


def check_user_name(name: str) -> str:
    """Raises ValueError if a person or a job cannot have this name."""
    if not _NAME.fullmatch(name) or len(name) > NAME_LENGTH_MAX:
        raise ValueError(
            f"a user's name has at most {NAME_LENGTH_MAX} ASCII letters, digits and characters of `-._@`, and begins"
            " with a letter or a digit"
        )
    if name.startswith(_RESERVED):
        raise ValueError(f"the cluster's own users have the names that begin with {', '.join(_RESERVED)}")
    return name


class User(Section):
    """One role of a person or a job. Several entries can have the same name."""

    name: Annotated[str, AfterValidator(check_user_name)] = Field(description="the name in the audit log")
    role: Literal["admin", "edit", "view", "plan"] = Field(
        description="Kubernetes' role with this name, or `plan` for a job that only runs `plan --kubeconfig`"
    )
    namespaces: Annotated[list[Namespace], FROM_COMMAS] = Field(
        [], description="the namespaces in which the role applies; without this field, the whole cluster"
    )
    has_keys: bool = Field(False, description="true if the user has a copy of the keys, or root's login on a master")

    @model_serializer(mode="wrap")
    def _omit_whole_cluster(self, serialize: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """An inventory validates the result again."""
        return {name: value for name, value in serialize(self).items() if value != []}

    @model_validator(mode="after")
    def _check_scope(self) -> Self:
        """A user must not get the whole cluster because the last namespace was removed from the list."""
        if "namespaces" in self.model_fields_set and not self.namespaces:
            raise ValueError("`namespaces` is empty: name one, remove the user, or omit it for the whole cluster")
        if self.role == "plan" and self.namespaces:
            raise ValueError("the role `plan` has no `namespaces`")
        return self

    @property
    def is_cluster_admin(self) -> bool:
        return self.role == "admin" and not self.namespaces


def list_admins(users: Sequence[User]) -> dict[str, bool]:
    """Returns each name, and whether it administers the whole cluster."""
    admins = {user.name for user in users if user.is_cluster_admin}
    return {user.name: user.name in admins for user in users}


Users = Annotated[list[User], FROM_YAML]
