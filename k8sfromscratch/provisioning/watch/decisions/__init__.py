"""The rules of `kfs cluster watch`: which machine it may touch, and the next step."""
