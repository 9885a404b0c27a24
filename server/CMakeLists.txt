# SPDX-License-Identifier: Apache-2.0
#
# server: the only place that joins controller, segment store and client. Each room may use those that stand before it.
add_subdirectory(os)
add_subdirectory(frontend)
add_subdirectory(events)
add_subdirectory(settings)
add_subdirectory(console)
add_subdirectory(node)
add_subdirectory(migrate)
add_subdirectory(security)
add_subdirectory(rest)
add_subdirectory(kafka)
add_subdirectory(node/kafka)
add_subdirectory(process)
add_subdirectory(standalone)
add_subdirectory(node/process)
