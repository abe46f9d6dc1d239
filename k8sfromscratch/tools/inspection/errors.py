"""Errors of the inspection commands, each as one line with a remedy."""

from k8sfromscratch.api.errors import ApiError, Forbidden, NotFound, Unauthorized
from k8sfromscratch.client.credential_plugin import CredentialPluginError
from k8sfromscratch.client.transport import TransportError


class InspectionError(Exception):
    """A question that has no answer. The message contains a remedy."""


def describe_error(error: Exception) -> str:
    text = " ".join(str(error).split()).rstrip(".")
    if isinstance(error, NotFound):
        return f"{text}: check the name and the namespace"
    if isinstance(error, Forbidden):
        return f"{text}: ask an administrator for this permission"
    if isinstance(error, Unauthorized):
        return f"the cluster rejects the credentials of the kubeconfig ({text}): renew them"
    if isinstance(error, ApiError):
        return f"the apiserver reports: {text}"
    if isinstance(error, CredentialPluginError):
        return text
    if isinstance(error, TransportError):
        return f"{text}: check that the cluster runs, and that --kubeconfig names the right one"
    return text
