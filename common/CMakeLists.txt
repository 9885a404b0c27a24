# SPDX-License-Identifier: Apache-2.0
#
# What knows no stream store in particular: shared by controller, segment store, client and CLI.
add_subdirectory(base)
add_subdirectory(runtime)
add_subdirectory(model)
add_subdirectory(wire)
add_subdirectory(transport)
add_subdirectory(rpc)
add_subdirectory(telemetry)
if(NOT MILLRACE_CLIENT_ONLY)
  add_subdirectory(keyvalue)
  add_subdirectory(metadata)
  add_subdirectory(cluster)
  add_subdirectory(config)
endif()
