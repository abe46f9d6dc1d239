# Describes the class `shared` to upstream's suite for external drivers.
StorageClass:
  FromExistingClassName: shared
DriverInfo:
  Name: shared
  SupportedSizeRange: {Min: 1Mi}
  SupportedFsType: {"": {}}
  Capabilities:
    persistence: true
    exec: true
    fsGroup: true
    multipods: true
    RWX: true
    readWriteOncePod: true
    controllerExpansion: true
    nodeExpansion: true
    onlineExpansion: true
    offlineExpansion: true
