"""Deploys the cluster to the lab's machines, and displays the progress.

`main` runs pyinfra in its own process, in the order that `lanes` defines. It sends `events`, which `progress` displays.
"""
