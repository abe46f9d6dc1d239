"""The rules that several components share, as functions and state machines without side effects.

Time and random numbers are arguments. A rule of only one component is in that component's folder `decisions`.
"""
