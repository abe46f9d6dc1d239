"""Decisions of authentication: the configuration file, the users of OIDC tokens, and revoked certificates of nodes."""
