"""What commands can do with a cluster, whatever has created it: deploy, run a task, and keep its contexts current."""
