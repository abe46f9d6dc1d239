"""Pure decisions: whether a restore proceeds, and which keys and volumes the restored cluster gets."""
