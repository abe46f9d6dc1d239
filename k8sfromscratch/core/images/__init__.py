"""Names, credentials and hosts of images, for the kubelet and the runtimes."""
