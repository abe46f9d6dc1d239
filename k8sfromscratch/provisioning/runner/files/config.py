"""pyinfra's `--config`, which it executes before it reads the inventory. It connects pyinfra to `runner.run`."""

from k8sfromscratch.provisioning.runner.callbacks import attach

attach()
