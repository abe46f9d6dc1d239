"""`python -m k8sfromscratch.components.dns`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.dns.config import DnsFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.dns.app")
    raise SystemExit(run_service("dns", DnsFlags, run))
