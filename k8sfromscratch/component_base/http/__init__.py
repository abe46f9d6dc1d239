"""The HTTP/1.1 server of all components.

`server` accepts connections, `connection` parses them, and `answer` calls the handler. `messages` defines requests and
responses.
"""
