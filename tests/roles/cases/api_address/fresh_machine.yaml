about: a master gets the service that moves the address
groups: [masters]
data: {api_virtual_address: 192.0.2.10}
facts:
  CommandSucceeds: {all: true}
  Files: {all: absent}
  Units: {all: absent}
operations:
  - api-address:
      - write /etc/systemd/system/api-address.service 600 root:root
      - systemctl --quiet --no-reload enable api-address.service
      - systemctl daemon-reload
      - systemctl restart api-address.service
