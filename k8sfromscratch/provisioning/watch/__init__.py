"""`kfs cluster watch`: repairs failed machines, and resizes pools. It runs on the control host, so no pod has their keys.

`loop` ─► `cluster_api` reads ─► `decisions` choose one step ─► `repairs` or `pools` do it ─► `site` has the machines
                                                             └► `journal`, from which a killed process continues
"""
