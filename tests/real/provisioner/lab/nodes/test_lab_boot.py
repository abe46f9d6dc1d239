"""A machine that is a container starts few parts of systemd, because each delays a new lab and a restore."""

import pytest

from tests.support.provisioner.lab.fixtures import Lab

NEEDED = {"journald", "journal-flush", "logind", "networkd", "sysctl", "user-sessions"}
NEEDED |= {"tmpfiles-setup", "tmpfiles-setup-dev", "tmpfiles-clean"}
ONLY_IN_THE_FIRST_BOOT = {"sysusers", "journal-catalog-update", "update-done"}


def test_a_container_starts_only_the_services_of_systemd_that_it_needs(lab: Lab) -> None:
    if (lab.spec.provider, lab.spec.debian) != ("nspawn", "trixie"):
        pytest.skip("the list is that of the default machines")
    units = lab.ssh(lab.masters[0], "systemd-analyze blame").split()
    started = {unit for unit in units if unit.startswith(("systemd-", "modprobe@"))}
    assert "systemd-journald.service" in started
    assert started <= {f"systemd-{name}.service" for name in NEEDED | ONLY_IN_THE_FIRST_BOOT}
