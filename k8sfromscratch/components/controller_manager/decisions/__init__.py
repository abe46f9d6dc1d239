"""Decisions of the controllers. Each controller has one module with a pure function `plan(observed, …, now) -> Plan`.

`core.plan` defines the steps of a plan, `core.objects` reads API objects. `components.controller_manager` watches the
cluster, executes the plans and retries.
"""
