about: a new machine gets the timer
groups: [workers]
facts:
  Files: {all: absent}
  Units: {all: absent}
operations:
  - Certificates renew themselves:
      - write /etc/systemd/system/renew-certificates.service 600 root:root
      - write /etc/systemd/system/renew-certificates.timer 600 root:root
      - systemctl --quiet --no-reload enable renew-certificates.timer
      - systemctl daemon-reload
      - systemctl restart renew-certificates.timer
