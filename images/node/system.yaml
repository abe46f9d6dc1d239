# Python for our components, and the programs with which they configure the network and make the volumes' file systems.
packages: [python3.13, libstdc++6, libseccomp2, ca-certificates, nftables, iptables, conntrack, iproute2, wireguard-tools, bash, btrfs-progs]
keep:
  - usr/bin/bash
  - usr/bin/btrfs
  - usr/bin/ip
  - usr/bin/python3.13
  - usr/bin/ss
  - usr/bin/wg
  - usr/sbin/bridge
  - usr/sbin/conntrack
  - usr/sbin/mkfs.btrfs
  - usr/sbin/nft
  - usr/sbin/xtables-nft-multi
  - usr/lib/*/xtables
  - usr/lib/python3.13
  - usr/share/ca-certificates/mozilla
  - usr/share/zoneinfo
drop:
  - usr/lib/python3.13/__phello__
  - usr/lib/python3.13/curses
  - usr/lib/python3.13/dbm
  - usr/lib/python3.13/lib-dynload/*test*
  - usr/lib/python3.13/lib-dynload/_curses*
  - usr/lib/python3.13/lib-dynload/_dbm*
  - usr/lib/python3.13/lib-dynload/_sqlite3*
  - usr/lib/python3.13/pydoc_data
  - usr/lib/python3.13/sitecustomize.py
  - usr/lib/python3.13/sqlite3
  - usr/lib/python3.13/test
  - usr/lib/python3.13/turtle.py
  - usr/share/zoneinfo/localtime
# Wheels may need these (PEP 600), and our own container runtime loads libseccomp.
libraries: [libdl.so.2, libgcc_s.so.1, libpthread.so.0, libresolv.so.2, librt.so.1, libseccomp.so.2, libstdc++.so.6, libutil.so.1]
certificates: usr/share/ca-certificates/mozilla
bytecode: usr/lib/python3.13
commands:
  bin/bridge: usr/sbin/bridge
  bin/btrfs: usr/bin/btrfs
  bin/mkfs.btrfs: usr/sbin/mkfs.btrfs
  bin/conntrack: usr/sbin/conntrack
  bin/ip: usr/bin/ip
  bin/ss: usr/bin/ss
  bin/wg: usr/bin/wg
  # `fallback` is last in PATH. The machine's own firewall programs must be able to read our rules, so they write them too.
  fallback/bash: usr/bin/bash
scripts:
  fallback/nft: XTABLES_LIBDIR={root}/usr/lib/{triplet}/xtables exec {root}/usr/sbin/nft "$@"
  fallback/iptables: &xtables XTABLES_LIBDIR={root}/usr/lib/{triplet}/xtables exec {root}/usr/sbin/xtables-nft-multi {name} "$@"
  fallback/iptables-restore: *xtables
  fallback/iptables-save: *xtables
  fallback/ip6tables: *xtables
  fallback/ip6tables-restore: *xtables
  fallback/ip6tables-save: *xtables
