"""Pure decisions: how an object gets from its earlier manifest to the present one."""
