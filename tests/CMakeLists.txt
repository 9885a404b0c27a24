# SPDX-License-Identifier: Apache-2.0
#
# Tests that span several rooms. Unit tests stay beside their code.
add_subdirectory(sim)
add_subdirectory(history)
add_subdirectory(conformance)
add_subdirectory(crash)
add_subdirectory(fuzz)
add_subdirectory(endtoend)
add_subdirectory(model)
add_subdirectory(bench)
add_subdirectory(formats)
add_subdirectory(rooms)
add_subdirectory(storage)
add_subdirectory(system)
