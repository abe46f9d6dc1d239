"""The pure rules of the overlay network and of NetworkPolicies."""
