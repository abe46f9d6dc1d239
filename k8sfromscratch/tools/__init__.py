"""The tools: commands of `kfs` for people who work with a cluster.

`up`, `envtest`, `run`    run a cluster or a container on this computer
`inspection`, `explain`   `kfs why`, `what-if`, `history`, `logs` and `trace`, and their pure decisions
`develop`                 `kfs connect` and `intercept`
`console`                 the web console
`testing`                 `pytest --kfs-cluster`
"""
