"""Properties that the API defines for pods: their containers, their resources, their problems, and mirror pods."""
