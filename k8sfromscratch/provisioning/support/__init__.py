"""The archive for a bug report: `kfs cluster support`."""
