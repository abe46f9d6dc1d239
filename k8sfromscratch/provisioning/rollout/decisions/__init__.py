"""Pure decisions: the order of machines in a rollout, and when a step is safe."""
