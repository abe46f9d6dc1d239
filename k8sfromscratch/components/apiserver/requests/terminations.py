"""The errors with which the apiserver ends requests to protect itself.

The metric apiserver_request_terminations_total counts them. Other errors with the same codes have other causes, for
example an eviction that a PodDisruptionBudget does not allow.
"""

from k8sfromscratch.api.errors import Timeout, TooManyRequests


class Overloaded(TooManyRequests):
    """The request got no seat, or its user has too many open streams."""

    def __init__(self) -> None:
        super().__init__("Too many requests, please try again later.", retry_after_s=1)


class TimeLimitExceeded(Timeout):
    """The request has run longer than the time limit for all requests, or than its parameter `timeout`."""

    def __init__(self) -> None:
        super().__init__("request did not complete within the allotted timeout")
