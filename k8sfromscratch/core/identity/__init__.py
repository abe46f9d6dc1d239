"""Certificates, service accounts and requests for access, for the components that issue or check them."""
