# SPDX-License-Identifier: Apache-2.0
#
# process: what every server process does alike: log, limits, event loops, and the pages on the HTTP port.
millrace_library(process
  SOURCES event_loops.cc memory_limit.cc server_process.cc
  USES auth base http os rest runtime runtime_asio security settings telemetry tls)
