replicas: 3
image: database:1
command: []
