"""Files that pyinfra's process executes. They are not meant for imports."""
