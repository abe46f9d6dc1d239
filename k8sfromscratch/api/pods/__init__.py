"""Properties that the API defines for pods: the QoS class, reserved requests, extended resources and mirror pods."""
