"""Runs a command as on a kernel that was booted with ipv6.disable=1: a seccomp filter refuses IPv6 sockets."""

import ctypes
import errno
import os
import socket
import struct
import sys

LOAD, IF_EQUAL, RETURN = 0x20, 0x15, 0x06
FAIL, ALLOW = 0x50000, 0x7FFF0000
CALL, FIRST_ARGUMENT = 0, 16
SET_SECCOMP, SET_NO_NEW_PRIVS, FILTER_MODE = 22, 38, 2
SOCKET = {"x86_64": 41, "aarch64": 198}[os.uname().machine]

steps = [
    (LOAD, 0, 0, CALL),
    (IF_EQUAL, 0, 3, SOCKET),
    (LOAD, 0, 0, FIRST_ARGUMENT),
    (IF_EQUAL, 0, 1, socket.AF_INET6),
    (RETURN, 0, 0, FAIL | errno.EAFNOSUPPORT),
    (RETURN, 0, 0, ALLOW),
]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
program = struct.pack("HP", len(steps), ctypes.addressof(code))
libc = ctypes.CDLL(None)
if libc.prctl(SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.prctl(SET_SECCOMP, FILTER_MODE, program, 0, 0):
    sys.exit("cannot install the seccomp filter")
os.execvp(sys.argv[1], sys.argv[1:])
