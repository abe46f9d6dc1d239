"""A folder that stands for a machine follows only the changes of the code under test."""

import gc
import weakref

import pytest

from tests.support.folder_machine.folder import Folder


class Garbage:
    def __init__(self):
        self.cycle = self


def test_the_garbage_of_an_earlier_test_may_remove_its_files(tmp_path):
    outside = tmp_path / "outside"
    outside.touch()
    garbage = Garbage()
    weakref.finalize(garbage, outside.unlink)
    with Folder(tmp_path / "machine").following_python():
        del garbage
        gc.collect()
        with pytest.raises(pytest.fail.Exception, match="outside of"):
            (tmp_path / "other").touch()
    assert not outside.exists()
