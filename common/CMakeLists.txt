# SPDX-License-Identifier: Apache-2.0
#
# Code shared by the controller, the segment store, the client and the CLI.
add_subdirectory(base)
add_subdirectory(runtime)
add_subdirectory(model)
add_subdirectory(wire)
add_subdirectory(transport)
add_subdirectory(rpc)
add_subdirectory(telemetry)
add_subdirectory(tls)
if(NOT MILLRACE_CLIENT_ONLY)
  add_subdirectory(keyvalue)
  add_subdirectory(limits)
  add_subdirectory(schema)
  # Events do not pass through these rooms.
  set(MILLRACE_OPTIMIZE size)
  add_subdirectory(metadata)
  add_subdirectory(cluster)
  add_subdirectory(config)
  add_subdirectory(auth)
  add_subdirectory(http)
  add_subdirectory(load)
endif()
