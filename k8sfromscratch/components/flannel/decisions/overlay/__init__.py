"""Decisions of flannel: the `subnet` of a node, and the peers that lead to the pods of other nodes."""
