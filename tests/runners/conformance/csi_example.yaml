# Describes examples/csi_driver to upstream's suite for external drivers. In a lab, its file systems are directories.
StorageClass:
  FromExistingClassName: files
SnapshotClass:
  FromName: true
DriverInfo:
  Name: files.example.com
  SupportedSizeRange: {Min: 1Mi}
  SupportedFsType: {"": {}}
  TopologyKeys: [topology.files.example.com/node]
  Capabilities:
    persistence: true
    block: true
    exec: true
    fsGroup: true
    multipods: true
    singleNodeVolume: true
    topology: true
    capacity: true
    controllerExpansion: true
    offlineExpansion: true
    onlineExpansion: true
    pvcDataSource: true
    snapshotDataSource: true
    FSResizeFromSourceNotSupported: true  # a directory has no file system of its own
