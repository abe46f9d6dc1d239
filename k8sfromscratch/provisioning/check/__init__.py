"""Finds the causes of a cluster's failures (`diagnosis`)."""
