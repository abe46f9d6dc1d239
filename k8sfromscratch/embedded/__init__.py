"""Runs a complete cluster in one process: apiserver, controllers, scheduler and simulated nodes. `kfs up` and `Cluster`
use this package.

    HTTPS ─► apiserver ◄─(direct calls)─ controllers, scheduler, simulated nodes
                 └─► LocalStorage (in memory) or DurableStorage (in the data directory)

It is made for tests of operators and clients. It needs neither root nor containers, and the API is ready in about a
second. The other components are imported and started after the apiserver, so that they do not delay it.

    `cluster`          starts the cluster
    `python_api`       the public interface, which `pytest_plugin` provides as fixtures
    `envtest`          programs for the test suites of Go and Java operators
    `control_plane`    the three components of a real master in one process
    `node`             the same for the three services of a real node
"""
