"""Rules about pods that several components share: their requests, tolerations, references and needs."""
