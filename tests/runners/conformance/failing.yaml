# The specs that fail for a known reason: the reason, and regular expressions for their names.
"It lists the health checks of the Go program's internal parts, such as its informers. Our apiserver has other parts.":
  - health handlers should contain necessary checks
"The scheduler did not evaluate the selector on all nodes. This is fixed since d151e247.":
  - keeps pod pending because of CEL runtime errors
