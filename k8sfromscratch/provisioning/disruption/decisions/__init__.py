"""Pure rules about the nodes that a command may disturb together."""
