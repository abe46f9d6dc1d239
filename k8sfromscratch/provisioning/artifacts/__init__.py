"""Builds the node bundle, the Python environment and the container images of the machines, once for each source.

`build` is the interface. The results are in the cache of the control host, and their names contain a hash of the sources.
`bundle` packs them into one file. No module needs root or Linux.
"""
