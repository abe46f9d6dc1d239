"""Encryption at rest: the ciphers, the format of stored values, and the configuration file of the apiserver."""
