"""ServiceSLA: compares a service with its agreement, and decides whether to add pods or to roll a release back.

    spec ─► terms ─┐                        ┌─► Scale      requests are too slow, and more pods can help
    results ─► measurements ─► decision ────┼─► RollBack   the failures began with the newest release
    Deployment, pods ─► service ─┘          └─► nothing    the status explains why
                                     plan: the requests to the apiserver, the events, and the new status

The status contains all results of the window. A controller that starts again therefore continues.
"""
