"""Compares our apiserver's responses with recorded responses of upstream's kube-apiserver.

    corpus      the requests: scenarios of steps, from YAML
    facts       the parts of a response that are compared, without random values and times
    deviations  allowed differences and their reasons

`scripts/record_answers.py` sends the requests to upstream, and `tests/fast/cluster/upstream_answers/test_recorded_answers.py` to ours.
"""
