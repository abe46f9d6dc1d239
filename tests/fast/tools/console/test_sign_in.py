"""Each window of the console has a session of its own."""

from k8sfromscratch.tools.console.sign_in import SignIn


def test_a_session_ends_without_the_others() -> None:
    sign_in = SignIn()
    first, second = sign_in.exchange(sign_in.key), sign_in.exchange(sign_in.key)
    sign_in.end(first)
    assert (sign_in.is_session(first), sign_in.is_session(second)) == (False, True)
