"""The pure rules of the history and of saved plans."""
