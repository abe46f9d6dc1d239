"""Makes listings of nftables comparable."""

import json


def normalize_listing(ruleset: str) -> list[str]:
    """Sorts the output of `nft -j list`, whose order depends on the time of creation. Keeps the order of the rules."""
    rules_of: dict[str, list[str]] = {}
    rest = []
    for item in json.loads(ruleset)["nftables"]:
        for kind, value in item.items():
            value.pop("handle", None)
            if kind == "rule":
                rules_of.setdefault(value["chain"], []).append(json.dumps(value, sort_keys=True))
            elif kind != "metainfo":
                value["elem"] = sorted(json.dumps(e, sort_keys=True) for e in value.get("elem", []))
                rest.append(json.dumps({kind: value}, sort_keys=True))
    return sorted(rest) + [line for chain in sorted(rules_of) for line in rules_of[chain]]
