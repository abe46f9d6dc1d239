"""Creates a local volume for each PersistentVolumeClaim that requests one, and deletes it after the claim."""
