"""The agent, which runs in a pod, and the code that it shares with the command.

`tools.develop.agent_job` sends this package with each new agent, so that any image with Python 3.11 can run it. It may
therefore import only the standard library, h11 and `core.network.intercept.diversion`.
"""
