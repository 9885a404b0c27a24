# SPDX-License-Identifier: Apache-2.0
#
# telemetry: log lines, the audit log, counters and histograms.
millrace_library(telemetry
  SOURCES audit.cc audit_log.cc json_line.cc log.cc log_format.cc log_queue.cc metrics.cc stray_clients.cc
  USES runtime base
  LIBRARIES spdlog::spdlog nlohmann_json::nlohmann_json)
millrace_test(audit SOURCES audit_log_test.cc USES telemetry sim)
millrace_test(telemetry SOURCES json_line_test.cc log_test.cc metrics_test.cc rate_limit_test.cc stray_clients_test.cc
  USES telemetry runtime_asio SANITIZER thread)
