"""api-address: keeps one IP address on a master whose apiserver is ready. `app` describes how it moves."""
