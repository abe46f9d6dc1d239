"""The quoting of words in a batch of iproute2."""

import asyncio

import pytest

from k8sfromscratch.linux.command import CommandError
from k8sfromscratch.linux.iproute import run_batch


@pytest.mark.parametrize("word", ["lo\nlink", "lo up", "#", ""])
def test_a_word_in_a_batch_remains_one_word(word: str) -> None:
    with pytest.raises(CommandError, match="cannot read this command"):
        asyncio.run(run_batch("ip", [["link", "show", word]]))
