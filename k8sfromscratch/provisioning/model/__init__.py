"""The cluster file, the state directory, and the types and rules that several features share."""
