# SPDX-License-Identifier: Apache-2.0
#
# process: what every server process does alike: log, signals, directory lock, event loops, the HTTP port, exit codes.
millrace_library(process
  SOURCES event_loops.cc server_process.cc
  USES auth base broker controller frontend http keyvalue os port proto rest runtime runtime_asio security settings
    telemetry tls
  UNOPTIMIZED .)
