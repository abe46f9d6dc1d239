# The specs that fail for a known reason: the reason, and regular expressions for their names.
"It lists the health checks of the Go program's internal parts, such as its informers. Our apiserver has other parts.":
  - health handlers should contain necessary checks
"Our build of the suite, with Go 1.27, loses fields when it encodes the document. Upstream's own document fails too.":
  - OpenAPIV3 should (round trip|publish OpenAPI V3 for CustomResourceDefinition)
