"""Reads the identity in etcd's database, while its member does not respond. `components.etcd.disk.lmdb_backend` has the format."""

import struct
from pathlib import Path
from typing import Any

from k8sfromscratch.machine_tool.errors import Killed
from k8sfromscratch.machine_tool.main import call_in_child


def describe(file: Path) -> dict[str, Any]:
    """Returns the `identity`, or that it `is_damaged`, or whether it `is_blank` after an interrupted first start.

    Returns {} without a file. LMDB can end the process that reads a damaged one. Raises ToolError.
    """
    try:
        return dict(call_in_child("etcd_file.read", file=str(file))) if file.exists() else {}
    except Killed:
        return {"is_damaged": True}


def read(file: str) -> dict[str, Any]:
    import lmdb

    try:
        with (
            lmdb.open(file, subdir=False, readonly=True, lock=False, max_dbs=4) as database,
            database.begin() as transaction,
        ):
            names = [name for name, _ in transaction.cursor()]
            tables = {name: database.open_db(name, transaction, create=False) for name in names}
            if b"meta" in tables and (identity := transaction.get(b"identity", b"", tables[b"meta"])):
                return {"identity": struct.unpack(">QQ", identity)}
            return {"is_blank": not any(transaction.stat(table)["entries"] for table in tables.values())}
    except (lmdb.Error, struct.error):
        return {"is_damaged": True}
