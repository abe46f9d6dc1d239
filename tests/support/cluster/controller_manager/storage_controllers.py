"""Helpers that several tests share. Subject: controller manager, storage controllers."""


def claim_spec(size="1Gi", **spec):
    return {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}, **spec}
