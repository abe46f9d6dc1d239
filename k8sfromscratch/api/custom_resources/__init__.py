"""CustomResourceDefinitions: checks the `definition` and its `structural` schema, and decodes custom objects."""
