"""What a process reports about itself: health checks, metrics, profiles and traces."""
