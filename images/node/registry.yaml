# The cluster's own registry. Only the first master of a cluster with the setting `registry` gets it.
packages: [docker-registry]
keep: [usr/bin/docker-registry]
