"""The backup agent of a machine. systemd starts it for a connection, and it ends when it is idle.

It copies this node's volumes on the order of a master (`copy_job`), and stores the copies of other nodes (`repositories`).
On a master, that store can be a bucket, so workers never get the bucket's credentials.
"""
