"""Builds the values of a cluster file from its parts: the files that it extends, SOPS, and Terraform's output.

    each file ─► `documents` decrypts it ─► `path_fields` moves its paths ─► `extending` merges ─► `terraform` adds machines

`encryption` turns the secrets back into their encrypted form for each copy of the result.
"""
