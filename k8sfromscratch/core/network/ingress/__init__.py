"""What the apiserver and the controllers must know about Ingresses and Gateways."""
