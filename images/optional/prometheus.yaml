# Prometheus with its web pages, for the add-on `monitoring`. Debian 12 has a version without discovery by the API.
reference: localhost/kfs-prometheus:{hash}
debian: trixie
packages: [prometheus]
drop:
  - usr/bin/[!p]*
  - usr/bin/p[!r]*
  - usr/bin/promtool
  - usr/sbin
  - usr/lib/systemd
  - usr/lib/tmpfiles.d
  - usr/lib/*/[!l]*
  - usr/lib/*/lib[!c]*
  - usr/lib/*/lib[c][!.]*
  - usr/share/[!fjnp]*
  - usr/share/fonts
  - usr/share/p[!r]*
  - usr/share/javascript/yui3
  - var/*
  - etc/*
directories: [tmp, proc, sys, dev, prometheus]
files:
  etc/passwd: "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n"
  etc/group: "root:x:0:\nnogroup:x:65534:\n"
entrypoint: [/usr/bin/prometheus]
user: "65534"
