"""The types of the settings that have a structure of their own. `settings` combines them.

Validators raise ValueError, as pydantic expects. They read only the files that a setting names.
"""
