"""Pure decisions: on which nodes local volumes belong."""
