"""The variables, types and functions of CEL expressions in admission policies and match conditions."""
