"""The terms and measurements of service level agreements, for their controller and for simulated pods."""
