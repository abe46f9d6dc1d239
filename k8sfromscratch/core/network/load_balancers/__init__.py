"""Services of type LoadBalancer: assigns their addresses, and announces them with ARP and neighbor discovery."""
