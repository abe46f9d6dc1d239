"""Providers of machines: an interface (`base.Provider`), a package for each type of machine, and their `table`."""
