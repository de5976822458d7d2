"""Denies system calls in the kernel, which also holds for C libraries.

A seccomp filter needs no privileges, cannot be removed, and is inherited by threads and forks.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import socket
import struct

#: The code, the instructions to skip if true and if false, and an operand.
_Instruction = tuple[int, int, int, int]

_ARCHITECTURES = {"x86_64": 0xC000003E, "aarch64": 0xC00000B7}
#: The numbers of each system call, in the order of the architectures.
_CALLS = {
    "fcntl": (72, 25),
    "io_uring_setup": (425, 425),
    "kill": (62, 129),
    "pidfd_send_signal": (424, 424),
    "rt_sigqueueinfo": (129, 138),
    "rt_tgsigqueueinfo": (297, 240),
    "socket": (41, 198),
    "tgkill": (234, 131),
    "tkill": (200, 130),
}
_X32_CALLS, _F_SETOWN_EX = 0x40000000, 15
_PR_SET_SECCOMP, _PR_SET_NO_NEW_PRIVS, _SECCOMP_MODE_FILTER = 22, 38, 2
_LOAD, _IF_EQUAL, _IF_AT_LEAST, _RETURN = 0x20, 0x15, 0x35, 0x06
#: The offsets in `struct seccomp_data`.
_NUMBER, _ARCHITECTURE, _FIRST_ARGUMENT, _SECOND_ARGUMENT = 0, 4, 16, 24
_ALLOW = (_RETURN, 0, 0, 0x7FFF0000)


def deny_network() -> None:
    """Denies every socket but Unix ones."""
    denial = _fail_with(errno.EACCES)
    rules = _rule("io_uring_setup", [denial])
    rules += _rule("socket", _allow_only(socket.AF_UNIX, denial))
    _install(rules, denial)


def deny_signals(own_pid: int) -> None:
    """Denies signals to other processes. `abort` still needs one to the process itself."""
    denial = _fail_with(errno.EPERM)
    rules = _rule("tkill", [denial]) + _rule("pidfd_send_signal", [denial])
    for call in ("kill", "tgkill", "rt_sigqueueinfo", "rt_tgsigqueueinfo"):
        rules += _rule(call, _allow_only(own_pid, denial))

    # The owner of a file descriptor gets SIGIO.
    is_owner_set = [(_IF_EQUAL, 2, 0, fcntl.F_SETOWN), (_IF_EQUAL, 1, 0, _F_SETOWN_EX)]
    rules += _rule("fcntl", [(_LOAD, 0, 0, _SECOND_ARGUMENT), *is_owner_set, _ALLOW, denial])
    _install(rules, denial)


def _machine() -> str:
    if os.uname().machine not in _ARCHITECTURES:
        raise OSError(f"splitbrain.app supports {' and '.join(_ARCHITECTURES)}")
    return os.uname().machine


def _fail_with(error: int) -> _Instruction:
    return _RETURN, 0, 0, 0x00050000 | error


def _allow_only(first_argument: int, denial: _Instruction) -> list[_Instruction]:
    return [(_LOAD, 0, 0, _FIRST_ARGUMENT), (_IF_EQUAL, 0, 1, first_argument), _ALLOW, denial]


def _rule(call: str, body: list[_Instruction]) -> list[_Instruction]:
    """Runs `body`, which must return, for one system call."""
    number = _CALLS[call][list(_ARCHITECTURES).index(_machine())]
    return [(_IF_EQUAL, 0, len(body), number), *body]


def _install(rules: list[_Instruction], denial: _Instruction) -> None:
    # Other calling conventions number their system calls differently.
    program = [
        (_LOAD, 0, 0, _ARCHITECTURE),
        (_IF_EQUAL, 0, 2, _ARCHITECTURES[_machine()]),
        (_LOAD, 0, 0, _NUMBER),
        (_IF_AT_LEAST, 0, 1, _X32_CALLS),
        denial,
        *rules,
        _ALLOW,
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in program))
    header = ctypes.create_string_buffer(struct.pack("HP", len(program), ctypes.addressof(code)))

    prctl = ctypes.CDLL(None, use_errno=True).prctl
    prctl.argtypes = [ctypes.c_int, *[ctypes.c_ulong] * 4]
    if prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or prctl(
        _PR_SET_SECCOMP, _SECCOMP_MODE_FILTER, ctypes.addressof(header), 0, 0
    ):
        reason = os.strerror(ctypes.get_errno())
        raise OSError(f"splitbrain.app needs seccomp to keep the application offline: {reason}")
