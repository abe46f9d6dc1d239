"""`kfs image`: `sources` finds images, `targets` finds nodes, `transfer` copies, and `commands` prints the result."""
