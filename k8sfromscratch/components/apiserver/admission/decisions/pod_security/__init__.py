"""Pod Security Admission: the `plugin` checks pods against the levels `baseline` and `restricted`."""
