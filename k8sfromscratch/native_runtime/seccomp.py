"""Limits the system calls of a container (seccomp).

Capabilities limit what the kernel does for root. seccomp limits which code of the kernel a process reaches at all. A
profile becomes a small program (BPF), which the kernel runs at each system call:

    profile (JSON of Docker and OCI) ──libseccomp──► program ──`install`──► this process and all its children

`build_default` is the profile RuntimeDefault. It has the effect of Docker's, but names what it refuses.
"""

import ctypes
import errno
import functools
import json
import os
import struct
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from k8sfromscratch.common.bounded_cache import cached

PRIVILEGED_CALLS = {
    "SYS_ADMIN": (
        *(
            "bpf",
            "fanotify_init",
            "fsconfig",
            "fsmount",
            "fsopen",
            "fspick",
            "lookup_dcookie",
            "mount",
            "mount_setattr",
        ),
        *("move_mount", "open_tree", "perf_event_open", "pivot_root", "quotactl", "quotactl_fd", "setdomainname"),
        *("sethostname", "setns", "swapoff", "swapon", "sysfs", "umount", "umount2", "unshare"),
    ),
    "SYS_BOOT": ("kexec_file_load", "kexec_load", "reboot"),
    "SYS_CHROOT": ("chroot",),
    "DAC_READ_SEARCH": ("open_by_handle_at",),
    "SYS_MODULE": ("create_module", "delete_module", "finit_module", "init_module", "query_module"),
    "SYS_NICE": ("get_mempolicy", "mbind", "migrate_pages", "move_pages", "set_mempolicy", "set_mempolicy_home_node"),
    "SYS_PACCT": ("acct",),
    "SYS_PTRACE": ("kcmp", "pidfd_getfd", "process_madvise", "process_vm_readv", "process_vm_writev"),
    "SYS_RAWIO": ("ioperm", "iopl"),
    "SYS_TIME": ("clock_settime", "clock_settime64", "settimeofday", "stime"),
    "SYS_TTY_CONFIG": ("vhangup",),
    "SYSLOG": ("syslog",),
}
"""System calls that need a capability. Without it they would fail anyway, but only deep inside the kernel."""

REFUSED_CALLS = (
    *("add_key", "keyctl", "request_key"),  # the kernel's keys do not belong to a namespace
    *("io_uring_enter", "io_uring_register", "io_uring_setup", "userfaultfd"),  # used by many attacks on the kernel
    *("get_kernel_syms", "nfsservctl", "uselib", "ustat", "vm86", "vm86old", "_sysctl"),  # obsolete
)
_LAST_KNOWN_CALL = 462
"""mseal. A newer kernel has more calls, which this module does not know and therefore refuses."""
_NEW_NAMESPACE_FLAGS = (0x00020000, 0x02000000, 0x04000000, 0x08000000, 0x10000000, 0x20000000, 0x40000000)
_UNSAFE_PERSONALITIES = (0x0040000, 0x0100000, 0x0200000, 0x0400000)
"""They make the addresses of a process predictable, or its data executable."""
_HIGHEST_BIT = 0x80000000
"""personality(0xffffffff) has all bits, but only returns the present value."""

_ACTIONS = {
    "SCMP_ACT_KILL": 0,
    "SCMP_ACT_KILL_THREAD": 0,
    "SCMP_ACT_KILL_PROCESS": 0x80000000,
    "SCMP_ACT_TRAP": 0x30000,
    "SCMP_ACT_ERRNO": 0x50000,
    "SCMP_ACT_TRACE": 0x7FF00000,
    "SCMP_ACT_LOG": 0x7FFC0000,
    "SCMP_ACT_ALLOW": 0x7FFF0000,
}
_WITH_NUMBER = ("SCMP_ACT_ERRNO", "SCMP_ACT_TRACE")
_OPERATORS = ("NE", "LT", "LE", "EQ", "GE", "GT", "MASKED_EQ")
_ARCHITECTURES = {
    "SCMP_ARCH_X86": 0x40000003,
    "SCMP_ARCH_X86_64": 0xC000003E,
    "SCMP_ARCH_X32": 0x4000003E,
    "SCMP_ARCH_ARM": 0x40000028,
    "SCMP_ARCH_AARCH64": 0xC00000B7,
}
_OTHER_ARCHITECTURE, _KEEP_PRIVILEGES = 2, 3
_PR_SET_SECCOMP, _MODE_FILTER = 22, 2

Profile = Mapping[str, Any]

_CAPABILITIES_BYTES_MAX = 32 * 1024
"""Limits the cache to about 100 filters, because pods choose their capabilities."""


class InvalidProfile(Exception):
    """The profile contains something that libseccomp or this module does not support."""


class _Condition(ctypes.Structure):
    _fields_ = [("index", ctypes.c_uint), ("operator", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64)]


class _Program(ctypes.Structure):
    _fields_ = [("length", ctypes.c_ushort), ("instructions", ctypes.c_char_p)]


def build_default(capabilities: Iterable[str]) -> Profile:
    """Returns the profile RuntimeDefault for a container with these capabilities, without the prefix `CAP_`."""
    held = set(capabilities)
    refused = [
        *REFUSED_CALLS,
        *(call for name, calls in PRIVILEGED_CALLS.items() if name not in held for call in calls),
    ]
    rules: list[Profile] = [{"names": refused, "action": "SCMP_ACT_ERRNO"}]
    rules += [_refuse_flag("personality", flag, _HIGHEST_BIT | flag) for flag in _UNSAFE_PERSONALITIES]
    if "SYS_ADMIN" not in held:
        rules += [_refuse_flag("clone", flag, flag) for flag in _NEW_NAMESPACE_FLAGS]
        # The filter cannot read the flags of clone3, which are in memory. The C library then uses clone.
        rules.append({"names": ["clone3"], "action": "SCMP_ACT_ERRNO", "errnoRet": errno.ENOSYS})
    return {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": rules}


def _refuse_flag(name: str, flag: int, mask: int) -> Profile:
    condition = {"index": 0, "value": mask, "valueTwo": flag, "op": "SCMP_CMP_MASKED_EQ"}
    return {"names": [name], "action": "SCMP_ACT_ERRNO", "args": [condition]}


@cached(_CAPABILITIES_BYTES_MAX)
def compile_default(capabilities: frozenset[str]) -> bytes:
    return compile_profile(build_default(capabilities))


def compile_profile(profile: Profile) -> bytes:
    """Returns the program of a profile. Raises InvalidProfile."""
    library = _load_library()
    default = _action(profile["defaultAction"], profile.get("defaultErrnoRet"))
    context = ctypes.c_void_p(library.seccomp_init(ctypes.c_uint32(default)))
    try:
        refused = ctypes.c_uint32(_action("SCMP_ACT_ERRNO", errno.ENOSYS))
        _check(library.seccomp_attr_set(context, _OTHER_ARCHITECTURE, refused), "attributes")
        for architecture in profile.get("architectures") or _default_architectures():
            if architecture not in _ARCHITECTURES:
                raise InvalidProfile(f"the architecture {architecture} is not supported")
            code = library.seccomp_arch_add(context, ctypes.c_uint32(_ARCHITECTURES[architecture]))
            _check(0 if code == -errno.EEXIST else code, architecture)
        for rule in profile.get("syscalls") or ():
            action = _action(rule["action"], rule.get("errnoRet"))
            if action != default:  # libseccomp rejects rules without an effect
                for name in rule["names"]:
                    _add_rule(library, context, name, action, rule.get("args") or ())
        with open(os.memfd_create("seccomp"), "rb") as output:
            _check(library.seccomp_export_bpf(context, output.fileno()), "program")
            output.seek(0)
            return output.read()
    finally:
        library.seccomp_release(context)


def _add_rule(
    library: Any, context: ctypes.c_void_p, name: str, action: int, conditions: Sequence[Mapping[str, Any]]
) -> None:
    number = library.seccomp_syscall_resolve_name(name.encode())
    if number == -1:
        return  # this release of libseccomp does not know the call, which profiles for newer releases may contain
    found = [
        _Condition(
            condition["index"],
            _OPERATORS.index(condition["op"].removeprefix("SCMP_CMP_")) + 1,
            condition["value"],
            condition.get("valueTwo", 0),
        )
        for condition in conditions
    ]
    # libseccomp compares each argument only once in a rule. As in runc, further comparisons become rules of their own.
    is_repeated = len({condition.index for condition in found}) < len(found)
    for group in [[condition] for condition in found] if is_repeated else [found]:
        array = (_Condition * len(group))(*group)
        _check(library.seccomp_rule_add_array(context, ctypes.c_uint32(action), number, len(group), array), name)


def install(program: bytes) -> None:
    """Applies a program to this process, which cannot remove it. Needs SYS_ADMIN, or no_new_privs."""
    libc = ctypes.CDLL(None, use_errno=True)
    for code in (_build_limit(), program):
        argument = _Program(len(code) // 8, code)
        if libc.prctl(_PR_SET_SECCOMP, _MODE_FILTER, ctypes.byref(argument), 0, 0) != 0:
            number = ctypes.get_errno()
            raise OSError(number, f"The seccomp profile was not applied: {os.strerror(number)}")


def _build_limit() -> bytes:
    """Returns a program that refuses system calls that are newer than this module, as if the kernel lacked them.

    Each instruction has an operation, two distances to jump, and a value.
    """
    load_number, jump_if_greater, answer = 0x20, 0x25, 0x06
    instructions = (
        (load_number, 0, 0, 0),
        (jump_if_greater, 0, 1, _LAST_KNOWN_CALL),
        (answer, 0, 0, _action("SCMP_ACT_ERRNO", errno.ENOSYS)),
        (answer, 0, 0, _action("SCMP_ACT_ALLOW", None)),
    )
    return b"".join(struct.pack("HBBI", *instruction) for instruction in instructions)


def read_profile(text: str) -> Profile:
    """Parses a profile of type Localhost. Raises InvalidProfile."""
    try:
        profile: Profile = json.loads(text)
        _action(profile["defaultAction"], None)
    except (ValueError, KeyError, TypeError) as error:
        raise InvalidProfile(f"the seccomp profile is not valid: {error}") from error
    return profile


def _action(name: str, number: int | None) -> int:
    if name not in _ACTIONS:
        raise InvalidProfile(f"the action {name} is not supported")
    return _ACTIONS[name] | ((errno.EPERM if number is None else number) if name in _WITH_NUMBER else 0)


def _default_architectures() -> Sequence[str]:
    """A processor with 64 bits also runs programs for 32 bits, which have other numbers for their system calls."""
    return ("SCMP_ARCH_X86",) if os.uname().machine == "x86_64" else ("SCMP_ARCH_ARM",)


@functools.cache
def _load_library() -> Any:
    try:
        library = ctypes.CDLL("libseccomp.so.2")
    except OSError as error:
        raise InvalidProfile("libseccomp is not installed: install the package libseccomp2") from error
    library.seccomp_init.restype = ctypes.c_void_p
    return library


def _check(result: int, subject: str) -> None:
    if result < 0:
        raise InvalidProfile(f"libseccomp rejects {subject}: {os.strerror(-result)}")
