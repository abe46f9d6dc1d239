from k8sfromscratch.components.kubelet.images.decisions.access import ImageAccess
from k8sfromscratch.core.images.registry_credentials import RegistryCredentials

ANN, BOB = RegistryCredentials("ann", "1"), RegistryCredentials("bob", "2")


def test_only_pods_with_the_credentials_of_a_pull_can_use_a_private_image():
    access = ImageAccess()
    assert access.allows("loaded", [])
    access.note_pull("private", ANN)
    access.note_pull("public", None)
    assert [access.allows("private", own) for own in ([], [BOB], [BOB, ANN])] == [False, False, True]
    assert access.allows("public", [])
    access.note_pull("private", BOB)
    assert access.allows("private", [BOB])
    again = ImageAccess(access.records)
    assert not again.allows("private", [])
    again.keep_only(["public"])
    assert again.allows("private", [])
