"""The pure rules that turn Ingresses and Gateways into the configuration of nginx."""
