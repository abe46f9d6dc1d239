"""Each role of deploy.py has a docstring for the users who call it in their own deploys."""

import inspect

from k8sfromscratch import deploy


def test_each_role_of_the_cluster_is_documented() -> None:
    roles = {name: role for name, role in vars(deploy).items() if hasattr(role, "deploy_name")}
    assert len(roles) > 10
    assert [name for name, role in roles.items() if not inspect.getdoc(role)] == []
