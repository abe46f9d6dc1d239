"""Pure decisions: which workloads a step disturbs, and whether they have returned."""
