# SPDX-License-Identifier: Apache-2.0
"""other_cases.py PROGRAM NAME...: runs a program's cases, except the named ones. A name is CLASS or CLASS.CASE."""

import os
import runpy
import sys
import unittest

program, *taken = sys.argv[1:]
all_names = unittest.defaultTestLoader.getTestCaseNames
unittest.defaultTestLoader.getTestCaseNames = lambda cases: [
    name for name in all_names(cases) if cases.__name__ not in taken and f"{cases.__name__}.{name}" not in taken
]
sys.argv, sys.path[0] = [program], os.path.dirname(os.path.abspath(program))
runpy.run_path(os.path.abspath(program), run_name="__main__")
