"""The flags --requestheader-*: in which headers, such as X-Remote-User, a front proxy sends the user of a request.

The apiserver reads these headers from trusted proxies (`identity.authentication`). It also sends them to extension
apiservers (`aggregation.proxy`).
"""

from collections.abc import Mapping

from k8sfromscratch.common.records import record


@record
class FrontProxy:
    """The settings of the flags --requestheader-*. Header names are in lower case.

    If `allowed_names` is empty, all certificates of the CA are accepted.
    """

    allowed_names: tuple[str, ...] = ()
    username_headers: tuple[str, ...] = ("x-remote-user",)
    group_headers: tuple[str, ...] = ("x-remote-group",)
    uid_headers: tuple[str, ...] = ("x-remote-uid",)
    extra_prefixes: tuple[str, ...] = ("x-remote-extra-",)

    def remove_identity(self, headers: Mapping[str, str]) -> dict[str, str]:
        """Returns the headers without those that contain a user.

        Extension apiservers trust these headers if the apiserver sends them, so a client must not choose their values.
        """
        names = {*self.username_headers, *self.group_headers, *self.uid_headers}
        return {
            name: value
            for name, value in headers.items()
            if name not in names and not name.startswith(self.extra_prefixes)
        }
