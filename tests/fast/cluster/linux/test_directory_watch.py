import asyncio
import os
from pathlib import Path

import pytest

from k8sfromscratch.linux.directory_watch import watch_directory


def test_written_renamed_and_deleted_files_are_reported(tmp_path: Path) -> None:
    async def main() -> None:
        changed = asyncio.Event()
        with watch_directory(tmp_path, changed.set):
            for change in (
                lambda: (tmp_path / "a").write_text("x"),
                lambda: os.rename(tmp_path / "a", tmp_path / "b"),
                (tmp_path / "b").unlink,
            ):
                change()
                async with asyncio.timeout(60):
                    await changed.wait()
                changed.clear()

    asyncio.run(main())


def test_the_error_contains_a_missing_directory(tmp_path: Path) -> None:
    async def main() -> None:
        with watch_directory(tmp_path / "none", lambda: None):
            pass

    with pytest.raises(FileNotFoundError, match="none"):
        asyncio.run(main())
