"""The machines: names or addresses as `ssh` accepts them, also aliases of ~/.ssh/config."""

masters = ["master-1"]
workers = ["worker-1"]
