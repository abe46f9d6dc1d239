"""Measures work without a clock, so that a test can limit it on any machine."""

import sys
from collections.abc import Callable
from types import FrameType
from typing import Any, Self


class InstructionCounter:
    """Counts the instructions that this thread executes in a `with` block."""

    count = 0

    def __enter__(self) -> Self:
        self.count, self._previous = 0, sys.gettrace()
        sys._getframe().f_trace_opcodes = True  # Python 3.12 traces none unless a frame asks before `settrace`
        sys.settrace(self._enter_frame)
        return self

    def __exit__(self, *error: object) -> None:
        sys.settrace(self._previous)

    def _enter_frame(self, frame: FrameType, event: str, argument: Any) -> Any:
        frame.f_trace = self._count  # otherwise Python 3.13 omits the first call of each function
        frame.f_trace_lines, frame.f_trace_opcodes = False, True
        return self._count

    def _count(self, frame: FrameType, event: str, argument: Any) -> Any:
        self.count += event == "opcode"
        return self._count


def count_instructions(work: Callable[[], object]) -> int:
    """Returns the number of instructions that the interpreter executes for `work`.

    A Python loop over all nodes adds thousands. An operation on whole arrays adds one, regardless of their size.
    """
    with InstructionCounter() as counter:
        work()
        return counter.count
