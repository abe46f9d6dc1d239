"""`kfs cluster rotate`."""
