"""Rules about pods that several components share: their containers, requests, tolerations and references."""
