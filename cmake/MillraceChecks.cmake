# SPDX-License-Identifier: Apache-2.0
#
# Registers the checks of docs/internals/testing.md with ctest. scripts/test.sh prepares and runs them.

# scripts/install-tests.sh makes this environment. A check that needs no package runs on python3 from PATH.
set(MILLRACE_TEST_PYTHON ${PROJECT_SOURCE_DIR}/build/venv/bin/python)

# millrace_check(<name> smoke|always|rotating <cost> COMMAND word... [BUILDS target...] [NEEDS what...]
#                [ENVIRONMENT name=value...] [ALONE])
# The cost is the expected CPU seconds, or half the seconds on the clock for a check that mostly waits.
# NEEDS names groups of scripts/install-tests.sh, and what the machine must have: root, docker or micromamba.
# ALONE is for a check that builds something, or that uses every processor. The command runs in the project's root.
function(millrace_check name label cost)
  cmake_parse_arguments(PARSE_ARGV 3 CHECK ALONE "" "COMMAND;BUILDS;NEEDS;ENVIRONMENT")
  if(NOT label MATCHES "^(smoke|always|rotating)$" OR NOT cost MATCHES "^[0-9]+$" OR CHECK_UNPARSED_ARGUMENTS)
    message(FATAL_ERROR "${name}: a check takes the label smoke, always or rotating, and then its cost in seconds.")
  endif()
  add_test(NAME ${name} COMMAND ${PROJECT_SOURCE_DIR}/scripts/one_test.sh ${name} ${CHECK_COMMAND}
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
  set_tests_properties(${name} PROPERTIES LABELS ${label} COST ${cost} RUN_SERIAL ${CHECK_ALONE} BUILDS "${CHECK_BUILDS}"
    NEEDS "${CHECK_NEEDS}" ENVIRONMENT "${CHECK_ENVIRONMENT}")
endfunction()
