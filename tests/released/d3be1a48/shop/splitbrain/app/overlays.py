"""Gives each run its own view of some real folders, in which its writes end with the run.

The fork server mounts one overlay file system for each folder and run, in a mount namespace of its
own. Each fork of the run binds those over the real folders. Without privileges, that needs a user
namespace, which some machines and containers deny.
"""

from __future__ import annotations

import ctypes
import os
import re
import stat
from collections.abc import Iterable

_CLONE_NEWNS, _CLONE_NEWUSER = 0x20000, 0x10000000
_MS_BIND, _MS_REC, _MS_PRIVATE, _MNT_DETACH = 0x1000, 0x4000, 0x40000, 2

_libc = ctypes.CDLL(None, use_errno=True)
_libc.mount.argtypes = [*[ctypes.c_char_p] * 3, ctypes.c_ulong, ctypes.c_char_p]


def _check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _mount(source: str, target: str, kind: str, flags: int, options: str = "") -> None:
    texts = map(os.fsencode, (source, target, kind))
    _check(_libc.mount(*texts, flags, os.fsencode(options)))


def _unshare() -> None:
    user, group = os.geteuid(), os.getegid()
    if _libc.unshare(_CLONE_NEWNS) != 0:
        _check(_libc.unshare(_CLONE_NEWUSER | _CLONE_NEWNS))
        maps = {"setgroups": "deny", "uid_map": f"{user} {user} 1", "gid_map": f"{group} {group} 1"}
        for name, text in maps.items():
            with open(f"/proc/self/{name}", "w") as file:
                file.write(text)
    # No later mount may reach the machine's own namespace.
    _mount("none", "/", "", _MS_REC | _MS_PRIVATE)


def enter_namespace() -> bool:
    """Returns whether this process now has its own mounts."""
    # A failure halfway cannot be undone, so a fork tries first.
    probe = os.fork()
    if probe == 0:
        try:
            _unshare()
            os._exit(0)
        finally:
            os._exit(1)
    if os.waitpid(probe, 0)[1] != 0:
        return False
    try:
        _unshare()
    except OSError:  # A process that has threads cannot enter a user namespace.
        return False
    return True


def is_within(path: str, folder: str) -> bool:
    return os.path.join(path, "").startswith(os.path.join(folder, ""))


def coverable(folders: Iterable[str]) -> list[str]:
    """Returns the folders under which an overlay changes nothing else, outer ones first."""
    with open("/proc/self/mountinfo", errors="surrogateescape") as lines:
        escaped = [line.split(" ")[4] for line in lines]
    mounts = {re.sub(r"\\(\d{3})", lambda code: chr(int(code[1], 8)), one) for one in escaped}

    existing = {os.path.realpath(one) for one in folders if os.path.isdir(one)}
    foreign = {one for one in existing if not _can_copy_files_of(one)}
    # An overlay would hide the mounts inside its folder.
    return sorted(
        folder
        for folder in existing - foreign
        if not any(is_within(one, folder) for one in (mounts | foreign) - {folder})
    )


def _can_copy_files_of(folder: str) -> bool:
    """A user namespace can copy only the files of its one user and group. The owner of a folder
    indicates that of its files, unless it is shared like `/tmp`."""
    status = os.stat(folder)
    is_own = (status.st_uid, status.st_gid) == (os.geteuid(), os.getegid())
    return is_own or os.geteuid() == 0 or bool(status.st_mode & stat.S_ISVTX)


def mount(folder: str, storage: str) -> str | None:
    """Returns the path of a new view of a folder, or None if the kernel refuses."""
    upper, work, view = (f"{storage}/{name}" for name in ("upper", "work", "view"))
    for path in (upper, work, view):
        os.makedirs(path)
    os.chmod(upper, os.stat(folder).st_mode)

    layers = {"lowerdir": folder, "upperdir": upper, "workdir": work}
    options = [name + "=" + re.sub(r"([\\,:])", r"\\\1", path) for name, path in layers.items()]
    # `volatile` spares the disk a sync at each unmount.
    try:
        _mount("overlay", view, "overlay", 0, ",".join([*options, "userxattr", "volatile"]))
    except OSError:
        return None
    return view


def unmount(view: str) -> None:
    _libc.umount2(os.fsencode(view), _MNT_DETACH)


def cover(views: dict[str, str]) -> None:
    """Replaces folders with their views, for this process alone."""
    current = os.getcwd()
    _check(_libc.unshare(_CLONE_NEWNS))
    # A view may lie in a folder that an earlier one covers.
    descriptors = {folder: os.open(view, os.O_PATH) for folder, view in views.items()}
    for folder, descriptor in descriptors.items():
        _mount(f"/proc/self/fd/{descriptor}", folder, "", _MS_BIND)
        os.close(descriptor)
    os.chdir(current)
