"""Changes a running cluster in safe steps: restarts, upgrades, rollbacks and reboots."""
