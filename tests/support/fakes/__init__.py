"""Small implementations of the drivers, plugins and servers that components call."""
