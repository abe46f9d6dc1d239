"""Creates a local or a shared volume for each PersistentVolumeClaim that requests one, and deletes it after the claim."""
