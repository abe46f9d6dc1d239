"""Pure decisions about the resources of a machine."""
