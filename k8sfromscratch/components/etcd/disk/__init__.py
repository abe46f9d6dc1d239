"""The files of one member of etcd: the write-ahead log (`wal`) and the database (`lmdb_backend`)."""
