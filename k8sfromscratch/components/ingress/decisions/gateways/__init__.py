"""The Gateway API: checks Gateways and routes, builds their statuses, and converts them into the configuration of nginx."""
