"""Properties that the API defines for pods: their containers, their resources, and mirror pods."""
