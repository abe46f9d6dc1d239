"""API Priority and Fairness: limits the concurrent requests to the apiserver, and shares the limit between users.

`classification` finds the priority level of a request, `levels` assigns a seat to it, and `queues` orders the requests
that wait for one.
"""
