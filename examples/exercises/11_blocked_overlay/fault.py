"""Plants the fault of the exercise."""

from pyinfra import host
from pyinfra.operations import server

RULES = "table inet hardening { chain input { type filter hook input priority 0; udp dport 8472 drop; }; }"

if host.name == "@lab/worker-2":
    server.shell(name="Plant the fault", commands=[f"nft '{RULES}'"])
