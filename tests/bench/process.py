# SPDX-License-Identifier: Apache-2.0
"""Reads a process's statistics from the kernel."""

import contextlib
import os

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


def cpu_seconds(pid):
    """User and system time of all its threads, in steps of the kernel's clock tick."""
    with open(f"/proc/{pid}/stat", encoding="utf-8") as file:
        fields = file.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICKS_PER_SECOND


def machine_cpu_seconds():
    """The time that all processors have worked, for processes and for the kernel."""
    with open("/proc/stat", encoding="utf-8") as file:
        user, nice, system, _idle, _disk_wait, interrupts, soft_interrupts = map(int, file.readline().split()[1:8])
    return (user + nice + system + interrupts + soft_interrupts) / TICKS_PER_SECOND


def status(pid):
    """Resident bytes, threads and open descriptors."""
    with open(f"/proc/{pid}/status", encoding="utf-8") as file:
        words = dict(line.split(":", 1) for line in file)
    return {
        "resident_bytes": int(words["VmRSS"].split()[0]) * 1024,
        "threads": int(words["Threads"]),
        "descriptors": len(os.listdir(f"/proc/{pid}/fd")),
    }


def disk_bytes(directory):
    """Returns the disk space of the files in the directory, which may be created and deleted during the call."""
    total = 0
    for path, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.lstat(os.path.join(path, name)).st_blocks * 512
    return total


def drop_from_page_cache(directory):
    """Drops the directory's files from the page cache. Files may be created and deleted during the call."""
    for path, _, names in os.walk(directory):
        for name in names:
            try:
                descriptor = os.open(os.path.join(path, name), os.O_RDONLY)
            except FileNotFoundError:
                continue
            try:
                os.fdatasync(descriptor)
                os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
            finally:
                os.close(descriptor)
