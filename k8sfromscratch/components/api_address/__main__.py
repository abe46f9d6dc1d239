"""`python -m k8sfromscratch.components.api_address`"""

from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.api_address.config import ApiAddressFlags

if __name__ == "__main__":
    run = defer_import("k8sfromscratch.components.api_address.app")
    raise SystemExit(run_service("api-address", ApiAddressFlags, run))
