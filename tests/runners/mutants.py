"""Changes the procedures of the provisioner in small ways, and reports each change that their tests do not notice.

    python -m tests.runners.mutants [--tests-s SECONDS] [MODULE[:LINE] …]

A mutant lacks one statement or one operand of `and` or `or`, or has one negated condition. All tests first run once, which
shows the lines that each one covers. For each mutant, a forked process then replaces the code of one function, and runs
the covering tests until one fails. No file changes. mutmut and cosmic-ray would import the provisioner for each mutant,
or copy the whole package.
"""

import argparse
import ast
import copy
import gc
import os
import signal
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from types import CodeType, FrameType, FunctionType
from typing import Any

import pytest
from _pytest.runner import runtestprotocol

from k8sfromscratch import deploy, provisioning, tasks
from k8sfromscratch.provisioning.paths import ROOT

SOURCES, TESTS = Path(provisioning.__file__).parent, ROOT / "tests/fast/provisioner"
FEATURES = ("backups", "check", "keys", "members", "preflight", "rollout", "volumes")
_MODULES = [
    path
    for pattern in (*(f"{name}/*.py" for name in FEATURES), "drain.py", "lock.py")
    for path in SOURCES.glob(pattern)
]
FILES = {
    **{str(path.relative_to(SOURCES)): path for path in sorted(_MODULES)},
    "deploy.py": Path(deploy.__file__),
    "tasks.py": Path(tasks.__file__),
}
PATHS = frozenset(map(str, FILES.values()))
KILLED_MIN = 0.85
"""Most other mutants change only a message or a plan, or save a call."""
HANG_FACTOR, HANG_S = 5, 5
"""A test that needs this much more processor time than without the mutant has an endless loop."""
STATEMENTS = (ast.Expr, ast.Raise, ast.Return, ast.AugAssign, ast.Break, ast.Continue, ast.Delete)


@dataclass(frozen=True)
class Mutant:
    file: Path
    line: int
    description: str
    function: ast.FunctionDef
    """The changed function or method."""

    def __str__(self) -> str:
        return f"{self.file.name}:{self.line}: {self.description}"


def _list_changes(node: ast.AST) -> Iterator[tuple[str, ast.stmt | ast.expr, ast.AST]]:
    """Yields the verb, a part of the node, and its replacement. The part stays in the code, so that closures keep their
    variables.
    """
    conditions = [node.test] if isinstance(node, ast.If | ast.IfExp) else []
    for condition in [*conditions, *(node.ifs if isinstance(node, ast.comprehension) else ())]:
        yield "negate", condition, ast.UnaryOp(ast.Not(), condition)
    if isinstance(node, ast.BoolOp):
        for operand in node.values:
            yield "drop", operand, ast.IfExp(ast.Constant(False), operand, ast.Constant(isinstance(node.op, ast.And)))
    if isinstance(node, ast.stmt) and _is_deletable(node):
        yield "delete", node, ast.If(ast.Constant(False), [node], [])


def _is_deletable(statement: ast.stmt) -> bool:
    """Leaves out docstrings, lines of the log, and the definitions of variables."""
    if isinstance(statement, ast.Assign):
        return isinstance(statement.targets[0], ast.Attribute | ast.Subscript)
    is_text = isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
    return isinstance(statement, STATEMENTS) and not is_text and not ast.unparse(statement).startswith("logger.")


class _Replacer(ast.NodeTransformer):
    def __init__(self, old: ast.AST, new: ast.AST) -> None:
        self._old, self._new = old, new

    def visit(self, node: ast.AST) -> Any:
        return ast.copy_location(self._new, node) if node is self._old else self.generic_visit(node)


@cache
def list_mutants(file: Path) -> list[Mutant]:
    return list(_generate_mutants(file))


def _generate_mutants(file: Path) -> Iterator[Mutant]:
    body = ast.parse(file.read_text()).body
    definitions = [each for node in body for each in (node.body if isinstance(node, ast.ClassDef) else [node])]
    for function in (each for each in definitions if isinstance(each, ast.FunctionDef)):
        for node in ast.walk(function):
            for verb, old, new in _list_changes(node):
                if old is not function.body[-1] or not isinstance(old, ast.Return):  # any caller would fail
                    changed, old_copy, new_copy = copy.deepcopy((function, old, new))
                    text = " ".join(ast.unparse(old).split())[:110]
                    yield Mutant(file, old.lineno, f"{verb} `{text}`", _Replacer(old_copy, new_copy).visit(changed))


def _walk_code(code: CodeType) -> Iterator[CodeType]:
    yield code
    for each in code.co_consts:
        if isinstance(each, CodeType):
            yield from _walk_code(each)


def _install(mutant: Mutant, functions: Sequence[FunctionType]) -> None:
    """Also replaces the code of the closures that exist since the import."""
    module = ast.parse(mutant.file.read_text())
    old = next(
        each for each in ast.walk(module) if isinstance(each, ast.FunctionDef) and each.lineno == mutant.function.lineno
    )
    before = [*_walk_code(compile(module, mutant.file, "exec"))]
    changed = ast.fix_missing_locations(_Replacer(old, mutant.function).visit(module))
    after = {_identify(each): each for each in _walk_code(compile(changed, mutant.file, "exec"))}
    unique = {key for key, count in Counter(map(_identify, before)).items() if count == 1}
    for function in functions:
        key = _identify(function.__code__)
        if function.__code__.co_filename == str(mutant.file) and key in unique and key in after:
            function.__code__ = after[key]


def _identify(code: CodeType) -> tuple[str, int]:
    return code.co_qualname, code.co_firstlineno


class Runner:
    """A plugin that replaces pytest's loop over the tests."""

    def __init__(self, mutants: Sequence[Mutant], tests_s: float) -> None:
        self._mutants, self._tests_s = mutants, tests_s
        self._lines: dict[pytest.Item, dict[str, set[int]]] = {}
        self._durations_s: dict[pytest.Item, float] = {}
        self.results: Counter[str] = Counter()

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        for item in session.items:
            if not self._measure(item):
                print(f"{item.nodeid} fails without a mutant", flush=True)
                session.testsfailed += 1
                del self._lines[item]
        gc.unfreeze()
        functions = [each for each in gc.get_objects() if isinstance(each, FunctionType)]
        functions = [each for each in functions if each.__code__.co_filename in PATHS]
        gc.freeze()
        for mutant in self._mutants:
            result = self._judge(mutant, functions)
            self.results[result] += 1
            print(f"{result:10} {mutant}", flush=True)
        return True

    def _measure(self, item: pytest.Item) -> bool:
        lines = defaultdict[str, set[int]](set)

        def trace(frame: FrameType, event: str, _argument: object) -> Any:
            if frame.f_code.co_filename not in PATHS:
                return None
            lines[frame.f_code.co_filename].add(frame.f_lineno)
            return trace

        start_s = time.process_time()
        sys.settrace(trace)
        has_passed = _passes(item)
        sys.settrace(None)
        self._lines[item], self._durations_s[item] = lines, time.process_time() - start_s
        return has_passed

    def _order_tests(self, mutant: Mutant) -> list[pytest.Item]:
        """Begins with the fastest test for each way through the function, and then for each way through the module."""
        file, span = str(mutant.file), {*range(mutant.function.lineno, (mutant.function.end_lineno or 0) + 1)}
        covering = [item for item, lines in self._lines.items() if mutant.line in lines[file]]
        covering.sort(key=self._durations_s.__getitem__)
        by_function = {frozenset(self._lines[item][file] & span): item for item in reversed(covering)}
        by_module = {frozenset(self._lines[item][file]): item for item in reversed(covering)}
        groups = (by_function.values(), by_module.values())
        return sorted(covering, key=lambda item: (self._durations_s[item] > 1, *(item not in each for each in groups)))

    def _judge(self, mutant: Mutant, functions: Sequence[FunctionType]) -> str:
        """Returns `killed`, `survived`, `uncovered`, or `undecided` if the time has not sufficed for all tests."""
        if not (items := self._order_tests(mutant)):
            return "uncovered"
        if (process := os.fork()) == 0:
            code = 4
            try:
                _install(mutant, functions)
                code = self._run_tests(items)
            finally:
                os._exit(code)
        code = os.waitstatus_to_exitcode(os.waitpid(process, 0)[1])
        return {0: "survived", 1: "killed", -signal.SIGPROF: "killed", 2: "undecided"}[code]

    def _run_tests(self, items: Sequence[pytest.Item]) -> int:
        for item in items:
            if time.process_time() > self._tests_s:
                return 2
            signal.setitimer(signal.ITIMER_PROF, HANG_S + HANG_FACTOR * self._durations_s[item])
            if not _passes(item):
                print(f"{item.name} fails:", flush=True)
                return 1
        return 0


def _passes(item: pytest.Item) -> bool:
    return not any(report.failed for report in runtestprotocol(item, log=False))


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description="Reports the changes of procedures that no test notices.")
    parser.add_argument("modules", nargs="*", help="such as restore.py or restore.py:89; by default all but manifests/")
    parser.add_argument("--tests-s", type=float, default=float("inf"), help="processor time for each mutant")
    parser.add_argument("-k", default="", help="selects tests, as in pytest")
    options = parser.parse_args(argv)
    mutants = [
        mutant
        for name, _, line in (each.partition(":") for each in options.modules or FILES)
        for mutant in list_mutants(FILES[name])
        if line in ("", str(mutant.line))
    ]
    mutants = list(dict.fromkeys(mutants))
    runner = Runner(mutants, options.tests_s)
    selection = [*(str(TESTS / folder) for folder in ("on_fakes", *FEATURES)), "-k", options.k]
    selection.append("--assert=plain")  # pyinfra has already imported a plugin of pytest
    if code := pytest.main([*selection, "-qq", "--tb=no", "--capture=no", "-p", "no:cacheprovider"], [runner]):
        return code
    counts = ", ".join(f"{count} {result}" for result, count in runner.results.most_common())
    print(f"{len(mutants)} mutants: {counts}")
    return int(runner.results["killed"] < KILLED_MIN * len(mutants))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
