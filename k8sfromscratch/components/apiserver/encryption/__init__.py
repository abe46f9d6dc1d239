"""Encryption at rest: the apiserver encrypts values before it stores them. The ciphers are in `decisions`."""
