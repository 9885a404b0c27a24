# SPDX-License-Identifier: Apache-2.0
#
# telemetry: log lines, counters and histograms.
millrace_library(telemetry
  SOURCES log.cc log_format.cc log_queue.cc metrics.cc
  USES runtime base
  LIBRARIES spdlog::spdlog nlohmann_json::nlohmann_json)
millrace_test(telemetry SOURCES log_test.cc metrics_test.cc rate_limit_test.cc USES telemetry runtime_asio SANITIZER thread)
