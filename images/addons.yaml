# Python, nginx and our own wheel. All add-ons of the cluster (DNS, Ingress, volumes) run from this image.
reference: localhost/kfs-addons:{hash}
packages: [python3-minimal, python3, libstdc++6, libpython3-stdlib, zlib1g, ca-certificates, netbase, busybox-static, nginx, libnginx-mod-http-lua, libnginx-mod-stream]
# Files that the programs do not use. They are removed because unpacking takes most of the time for loading an image.
drop:
  # All but lua and nginx.
  - usr/share/[!l]*
  - usr/share/l[!u]*
  - usr/sbin/[!n]*
  - var/*
  - usr/lib/valgrind
  - usr/lib/systemd
  - usr/lib/python3
  - usr/lib/*/gconv
  - usr/lib/*/perl*
  - usr/lib/*/libdb-*
  - usr/lib/*/libsqlite3*
  - usr/bin/perl*
  - usr/lib/python3.13/__phello__
  - usr/lib/python3.13/curses
  - usr/lib/python3.13/dbm
  - usr/lib/python3.13/pydoc_data
  - usr/lib/python3.13/sqlite3
  - usr/lib/python3.13/test
  - usr/lib/python3.13/venv
  - usr/lib/python3.13/turtle.py
bytecode: usr/lib/python3.13
directories: [tmp, proc, sys, dev, etc, root]
files:
  etc/passwd: "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n"
  etc/group: "root:x:0:\nnogroup:x:65534:\n"
  opt/k8sfromscratch/pyvenv.cfg: "home = /usr/bin\n"
links:
  program: /usr/bin/python3.13
  names: python python3
  into: opt/k8sfromscratch/bin
wheels: true
without: ["grpc*", "cryptography*", "cffi*", "_cffi*", "lmdb*", "google", "protobuf*", "hpack*", "jwt*", "pyjwt*", "wsproto*", "docker*", "requests*", "urllib3*", "charset_normalizer*"]
entrypoint: [/opt/k8sfromscratch/bin/python, -m]
env:
  PATH: /usr/local/bin:/usr/bin:/bin
  PYTHONUNBUFFERED: "1"
user: "65534"
