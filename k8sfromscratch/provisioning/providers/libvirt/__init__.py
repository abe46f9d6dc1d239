"""Virtual machines of libvirt: the `provider`, the connection to the `host`, and the disks (`image`, `box`)."""
