# Prometheus with its web pages, for the add-on `monitoring`.
reference: localhost/kfs-prometheus:{hash}
packages: [prometheus, busybox-static]
drop:
  - usr/bin/[!bp]*
  - usr/bin/b[!u]*
  - usr/bin/bu[!s]*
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
  # Prometheus 2 does not follow its files. It reads them again after SIGHUP, and keeps the old ones if one is invalid.
  usr/bin/prometheus-with-reload: |
    #!/usr/bin/busybox sh
    hash_files() { busybox sha256sum /etc/prometheus/* /etc/prometheus-rules/* 2>/dev/null; }
    loaded=$(hash_files)
    while busybox sleep 5; do
        found=$(hash_files)
        [ "$found" = "$loaded" ] || kill -HUP $$
        loaded=$found
    done &
    exec prometheus "$@"
entrypoint: [/usr/bin/prometheus-with-reload]
env:
  PATH: /usr/bin
user: "65534"
