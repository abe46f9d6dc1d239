"""Validates what drivers report for the devices of a ResourceClaim.

Source: validateDeviceStatus in pkg/apis/resource/validation.
"""

import orjson

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.validation import field as f

_DATA_BYTES_MAX = 10 * 1024
_ADDRESSES_MAX = 16
_NETWORK_BYTES_MAX = {"interfaceName": 256, "hardwareAddress": 128}
_ADDRESS_MESSAGE = "must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)"


def validate_devices(new: Object, old: Object) -> list[Cause]:
    """Accepts stored devices without an allocation, so that they do not prevent the release of a claim."""
    status = status_of(new)
    results = ((status.get("allocation") or {}).get("devices") or {}).get("results") or ()
    known = {_name_device(device) for device in (*results, *(status_of(old).get("devices") or ()))}
    devices = list(f.iterate_items(status, "devices", "status"))
    causes = f.find_duplicates((at, _name_device(device)) for at, device in devices)
    for at, device in devices:
        if (name := _name_device(device)) not in known:
            causes.append(f.invalid(at, name, "must be an allocated device in the claim"))
        if len(orjson.dumps(device.get("data"))) > _DATA_BYTES_MAX:
            causes.append(f.too_long(f"{at}.data", _DATA_BYTES_MAX))
        causes += _validate_network(device.get("networkData") or {}, f"{at}.networkData")
    return causes


def _name_device(device: Object) -> str:
    return "/".join(device[key] for key in ("driver", "pool", "device", "shareID") if device.get(key))


def _validate_network(network: Object, path: str) -> list[Cause]:
    causes = [
        f.too_long(f"{path}.{key}", bytes_max)
        for key, bytes_max in _NETWORK_BYTES_MAX.items()
        if len(network.get(key, "").encode()) > bytes_max
    ]
    addresses = [(f"{path}.ips[{index}]", address) for index, address in enumerate(network.get("ips") or ())]
    if len(addresses) > _ADDRESSES_MAX:
        causes.append(f.too_many(f"{path}.ips", len(addresses), _ADDRESSES_MAX))
    causes += [f.invalid(at, address, _ADDRESS_MESSAGE) for at, address in addresses if names.check_cidr(address)]
    return causes + f.find_duplicates(addresses)
