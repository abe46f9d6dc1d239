image: {repository: coredns, tag: 1.8.4}
# The lab already has a DNS server.
isClusterService: false
