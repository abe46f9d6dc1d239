"""Users of external OIDC issuers: the apiserver's configuration file, and the mapping of a token's claims to a user."""
