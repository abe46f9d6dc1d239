# Describes the cluster's default storage class to upstream's suite for external drivers.
StorageClass:
  FromExistingClassName: local-path
DriverInfo:
  Name: local-path
  SupportedSizeRange: {Min: 1Mi}
  SupportedFsType: {"": {}}
  Capabilities:
    persistence: true
    exec: true
    multipods: true
    singleNodeVolume: true
    controllerExpansion: true
    nodeExpansion: true
    onlineExpansion: true
    offlineExpansion: true
