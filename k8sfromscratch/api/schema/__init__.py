"""The schemas of the built-in kinds: `data` loads them, and `decode` checks objects against them."""
