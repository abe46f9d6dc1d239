"""The lab: creates machines on this computer.

`loader`, `inventory`                      read the cluster file and its overrides, for every command
`spec`                                     the configuration of the lab
`base`, `traits`, `table`                  the interface of a provider, and the table of all providers
`nspawn`, `docker`, `libvirt`, `vagrant`   one package for each type of machine
`faults`, `packet_rules`                   cut the power, pause, drop packets and fill disks, for tests
`snapshots`                                saves and restores the machines
"""
