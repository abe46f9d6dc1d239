"""What a pod needs from a node, for the scheduler and for the kubelet's admission."""
