"""The pure rules of the volume store."""
