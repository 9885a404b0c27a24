# SPDX-License-Identifier: Apache-2.0
#
# http: the HTTP server that carries health, metrics, the REST API and the console.
millrace_library(http
  SOURCES content_coding.cc health.cc http_server.cc probe_pages.cc
  USES base runtime telemetry
  LIBRARIES nlohmann_json::nlohmann_json ZLIB::ZLIB ${MILLRACE_ZSTD})
millrace_test(http SOURCES content_coding_test.cc health_test.cc http_server_test.cc
  USES http runtime runtime_asio telemetry SANITIZER thread SMOKE)
