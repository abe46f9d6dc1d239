"""Changes a running cluster one machine at a time: restarts, upgrades, rollbacks and reboots."""
