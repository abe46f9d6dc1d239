about: a wrong path ends the deployment while it is prepared
groups: [masters]
data: {manifests: [/no/such.yaml]}
refuses: /no/such.yaml does not exist
