image: docker.io/library/busybox:latest
# The number of the database's schema. A new one runs a new migration.
schema: 1
# Annotations of the pods. In `kfs up`, they set the behavior of simulated pods.
databaseAnnotations: {}
migrationAnnotations: {}
