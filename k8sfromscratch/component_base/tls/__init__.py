"""TLS: keys and certificates (`pki`), the `contexts` of clients and servers, and the `protocol` of a connection."""
