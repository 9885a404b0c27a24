# SPDX-License-Identifier: Apache-2.0
#
# The data plane: everything that keeps segments.
add_subdirectory(log)
add_subdirectory(storage)
add_subdirectory(state)
add_subdirectory(tiering)
add_subdirectory(container)
add_subdirectory(tables)
add_subdirectory(topics)
add_subdirectory(groups)
add_subdirectory(store)
add_subdirectory(port)
add_subdirectory(cluster)
add_subdirectory(inspect)
