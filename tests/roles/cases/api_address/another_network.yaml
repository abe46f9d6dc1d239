about: no client would find the address with ARP
groups: [masters]
data: {api_virtual_address: 192.0.2.10}
facts:
  CommandSucceeds: {all: false}
refuses: api_virtual_address 192.0.2.10 is in no network of master-1
