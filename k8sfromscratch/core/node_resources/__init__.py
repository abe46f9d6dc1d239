"""The processors and the memory of a node, as the kernel describes them."""
