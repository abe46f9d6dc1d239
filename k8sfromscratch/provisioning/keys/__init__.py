"""The cluster's keys: the control host's `directory`, the masters' `key_copies`, and their `rotation`."""
