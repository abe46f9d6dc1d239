about: a stopped timer is started, because the certificates would expire
groups: [workers]
facts:
  Files: {all: as wanted}
  Units: {all: {wanted: true, active: false}}
operations:
  - Certificates renew themselves:
      - systemctl --quiet --no-reload enable renew-certificates.timer
      - systemctl daemon-reload
      - systemctl restart renew-certificates.timer
