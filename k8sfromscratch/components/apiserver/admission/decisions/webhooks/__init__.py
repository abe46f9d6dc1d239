"""Admission webhooks: selects those that match a request, builds the AdmissionReview, and reads the response."""
