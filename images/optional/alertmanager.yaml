# Alertmanager and its client amtool, for the setting `alerts`.
reference: localhost/kfs-alertmanager:{hash}
packages: [prometheus-alertmanager, busybox-static, ca-certificates]
drop:
  - usr/bin/[!abp]*
  - usr/bin/a[!m]*
  - usr/bin/b[!u]*
  - usr/bin/bu[!s]*
  - usr/bin/p[!r]*
  - usr/sbin
  - usr/lib/systemd
  - usr/lib/tmpfiles.d
  - usr/lib/*/[!l]*
  - usr/lib/*/lib[!c]*
  - usr/lib/*/lib[c][!.]*
  - usr/share/[!cp]*
  - usr/share/c[!a]*
  - usr/share/p[!r]*
  - var/*
  - etc/*
directories: [tmp, proc, sys, dev, alertmanager]
files:
  etc/passwd: "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n"
  etc/group: "root:x:0:\nnogroup:x:65534:\n"
entrypoint: [/usr/bin/prometheus-alertmanager]
env:
  PATH: /usr/bin
  # Go trusts the certificates in both places. The file has the user's CA.
  SSL_CERT_DIR: /usr/share/ca-certificates/mozilla
  SSL_CERT_FILE: /etc/alertmanager/ca.crt
user: "65534"
