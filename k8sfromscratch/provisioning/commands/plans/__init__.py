"""How `plan` and `apply --plan` compute a plan, with the keys or without them, and the file of a reviewed plan."""
