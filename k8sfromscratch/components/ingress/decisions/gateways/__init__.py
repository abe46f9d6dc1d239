"""The Gateway API: checks Gateways and routes, builds their statuses, and converts them into the configuration of nginx.

These extended features are supported:

- Gateway: several listeners at a port, each with its own routes; port 8080 and all others; static addresses; the status
  421 for a request whose connection belongs to another listener
- HTTPRoute, matches: method, query parameters, regular expressions for complete paths and values
- HTTPRoute, filters: request and response headers, also for one backend; redirects with all statuses; rewrites of the
  host and the path; up to 4 mirrors with a percentage; CORS
- HTTPRoute, rules: names, `timeouts`, `parentRefs` with a port; backends with WebSocket, or with HTTP/2
  (`appProtocol: kubernetes.io/h2c`)
- GRPCRoute: all core features, mirrors
- TLSRoute: both TLS modes, also at the same port; weights

nginx rejects TLS connections to names without a listener. Mirrors of a GRPCRoute and mirrors with `kubernetes.io/h2c`
receive HTTP/2. A simple route needs about 0.5 KiB of `budget` for each listener.
"""
