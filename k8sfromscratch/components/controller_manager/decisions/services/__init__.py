"""Controllers of Endpoints, EndpointSlices, ServiceCIDRs and the addresses of load balancers."""
