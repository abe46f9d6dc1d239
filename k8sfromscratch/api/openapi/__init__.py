"""Builds the OpenAPI `documents` that the apiserver publishes, for built-in and custom resources."""
