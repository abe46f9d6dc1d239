"""Machines that are containers of systemd-nspawn: the `provider`, and their cgroups, disks and container images."""
