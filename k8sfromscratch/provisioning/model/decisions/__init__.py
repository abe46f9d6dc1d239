"""The pure types and rules that several features share."""
