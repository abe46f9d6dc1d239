apiVersion: v2
name: greeter
description: A small web service with its configuration, for trying helm against a cluster
type: application
version: 0.1.0
appVersion: "1"
