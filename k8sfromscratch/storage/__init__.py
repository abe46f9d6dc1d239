"""Stores for the apiserver, which all have the interface `interface.Storage`, and the storage engine of etcd.

`remote`     client of an etcd cluster
`local`      store in the memory of this process
`durable`    store on the disk of this process
`engine`     one member of an etcd cluster: replicates the data with Raft and writes it to disk
`disk`       the files of a member: the write-ahead log and the database
"""
