"""The characters of generated texts: `st.text(CHARACTERS)`."""

from hypothesis import strategies as st

CHARACTERS = st.characters(exclude_categories=["Cs"])
"""All characters except surrogates. The default of `st.text` has the same ones, but needs 3 s to find them."""
