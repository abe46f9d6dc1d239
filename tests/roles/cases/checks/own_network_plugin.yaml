about: without flannel, the checks wait for neither DNS nor the add-ons' pods
groups: [masters]
data: {cni: none}
facts:
  CommandSucceeds: {node master-1 /etc/cni/net.d: true}
operations: []
