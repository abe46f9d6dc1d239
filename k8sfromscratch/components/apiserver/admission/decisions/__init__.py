"""Admission: checks and changes objects before the apiserver stores them.

`types` defines the interface of the plugins, and `chain` their order. The packages contain the plugins, and the
rules of webhooks and policies. `components.apiserver.admission` calls them.
"""
