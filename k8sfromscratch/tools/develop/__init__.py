"""`kfs connect` and `kfs intercept` run a local program as if it were in the cluster.

    program ◄─► private_network or proxy ◄─► session ◄─ one port-forward ─► agent (a pod) ◄─► Services, pods, DNS
                                                                              ▲
                                                    clients of an intercepted Service

`agent_job` starts the agent, `program` runs the command, and `container` reads its variables and files.
`core.network.intercept` builds all objects and patches.
"""
