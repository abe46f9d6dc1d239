"""Programs that run many tests and report the results: the nightly tests, the conformance suite, other clients."""
