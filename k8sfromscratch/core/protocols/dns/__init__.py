"""DNS messages, and the forwarding of queries."""
