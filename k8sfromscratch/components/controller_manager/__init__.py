"""kube-controller-manager: runs all controllers of a cluster.

`controllers`    which changes concern a controller, and which objects it reads
`decisions` what the controller decides: the steps of a plan
`runner`         calls this function for each changed object; `executor` sends the steps to the apiserver
"""
