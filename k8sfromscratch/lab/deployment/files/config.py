"""pyinfra's `--config`, which it executes before it reads the inventory. It connects pyinfra to `deployment.run`."""

from k8sfromscratch.lab.deployment.callbacks import attach

attach()
