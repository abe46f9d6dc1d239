"""ServiceSLA: compares a service with its agreement, and decides whether to add pods or to roll a release back.

    spec ─► terms ─┐                        ┌─► Scale      requests are too slow, and more pods can help
    results ─► measurements ─► decision ────┼─► RollBack   the failures began with the newest release
    Deployment, pods ─► service ─┘          └─► nothing    the status explains why
                                     plan: the requests to the apiserver, the events, and the new status

The status contains all results of the window. A controller that starts again therefore continues.

Pods count from five seconds after they have become ready until their deletion. If no pod of the Deployment is ready,
each interval counts as one failure, except before the first start and with zero replicas.

Without metrics or requests, only the latency decides about more pods. With a limit for the cost, pods without requests
are not added. A version that is applied again is a new release. A rollback waits only after another rollback.
"""
