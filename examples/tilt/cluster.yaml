name: dev
provider: docker
workers: 0
registry: true
