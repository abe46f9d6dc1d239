"""Connects roles and procedures to pyinfra.

    session       builds the run's `Deployment` from pyinfra's state (`inventory`, `identity`, `connection`)
    decorators    `role`, `procedure` and `machine_operation`
    files, services, units, packages, images, facts    the operations that the roles use

An operation reads the machine's state, compares it, and yields only the missing commands. A second run therefore yields
none, and a dry run shows what would change. A dry run executes no earlier operation, so an operation must compare the
machine with what the role wants, and not with a file that an earlier operation would write.
"""
