"""Container images: their names, the credentials and hosts of registries, and which images to delete."""
