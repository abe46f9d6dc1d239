"""Files that pyinfra executes. They are not meant for imports."""
