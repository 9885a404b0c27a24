# SPDX-License-Identifier: Apache-2.0
"""Runs a command as a person does who answers its question."""

import os
import pty
import select
import subprocess
import tty

from lib.harness import PATIENCE_S, Result, spawn


def run_at_terminal(*arguments, controller, answer, stdin=None, meanwhile=None):
    """stdin and stderr are a terminal, on which `answer` and Enter are typed. Without an answer, a question hangs.

    A file in `stdin` takes the terminal's place there. `meanwhile` runs between the question and the answer.
    """
    screen, terminal = pty.openpty()
    tty.setraw(terminal)
    shown = b""
    stdin = stdin or terminal
    with spawn(*arguments, controller=controller, stdin=stdin, stderr=terminal, stdout=subprocess.PIPE) as process:
        os.close(terminal)
        try:
            while meanwhile and b"[y/N]" not in shown:
                assert select.select([screen], [], [], PATIENCE_S)[0], f"no question: {shown}"
                shown += os.read(screen, 65536)
            if meanwhile:
                meanwhile()
            if answer is not None:
                os.write(screen, answer.encode() + b"\n")
            out, _ = process.communicate(timeout=PATIENCE_S)
        finally:
            process.kill()
    try:
        while part := os.read(screen, 65536):
            shown += part
    except OSError:  # Linux ends a terminal's output with EIO
        pass
    os.close(screen)
    return Result(process.returncode, out, shown.decode())
