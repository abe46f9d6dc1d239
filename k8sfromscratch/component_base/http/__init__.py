"""The HTTP server of all components. Only the apiserver also offers HTTP/2.

`server` accepts connections, `connection` or `http2_connection` parses them, and `answer` calls the handler. `messages`
defines requests and responses.
"""
