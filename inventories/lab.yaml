# Configuration of the local lab. Environment variables override it: LAB_WORKERS=3, LAB_MACHINE_CIDR=10.99.0.0/24, …
name: kfs
masters: 1
workers: 2
runtime: containerd
