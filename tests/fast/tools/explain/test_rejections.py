"""Messages of the apiserver, and the cause that `kfs why` names for them."""

import pytest

from k8sfromscratch.tools.explain.rejections import explain_rejection


@pytest.mark.parametrize(
    ("message", "cause", "remedy"),
    [
        (
            'pods "web-1" is forbidden: exceeded quota: team, requested: pods=1, used: pods=2, limited: pods=2',
            "they exceed the ResourceQuota team: they request pods=1, and pods=2 of pods=2 is in use",
            "Request less, delete other objects, or raise the ResourceQuota team.",
        ),
        (
            'admission webhook "images.example.com" denied the request: the image has no signature',
            "the admission webhook images.example.com forbids them: the image has no signature",
            "Change the pod template as the webhook requires.",
        ),
        (
            'admission webhook "images.example.com" denied the request without explanation',
            "the admission webhook images.example.com forbids them: no reason",
            "Change the pod template as the webhook requires.",
        ),
        (
            'Error creating: Pod "web-1" is invalid:\n  spec.containers: Required value.',
            'the apiserver rejects them: Pod "web-1" is invalid: spec.containers: Required value',
            "Correct the pod template.",
        ),
    ],
)
def test_the_cause_of_a_rejection(message: str, cause: str, remedy: str) -> None:
    rejection = explain_rejection(message)
    assert (rejection.cause, rejection.remedy) == (cause, remedy)
