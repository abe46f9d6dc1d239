"""The directory in which a node keeps its local volumes.

    NAME                   a volume: a link to an image, or a plain directory
    .images/ID/            a file with a file system that limits the volume's size (`images`)
    .incoming/NAME         a copy from another node or from a backup, before pods use it
    .before-TIME/NAME      the files that a move or a restore has replaced
    .deleted/NAME.TIME     a volume whose claim is gone (`deleted`)

Each entry is a link or a directory, so one rename moves a volume of either kind. The link to an image that is not mounted
leads nowhere, and a pod therefore never writes into a bare mount point.

The provisioner's pod creates and deletes entries. The kubelet gives new volumes their images, and divides the disk among
them (`upkeep`). Backups read volumes at one moment (`moments`). The volumes of the class `shared` are in a second directory
of this form (`shared`). The machine tool contains this package, so it imports only the standard library and `linux`.
"""
