"""Controllers that bind, attach, expand and protect persistent volumes. `core.volumes` describes all steps."""
