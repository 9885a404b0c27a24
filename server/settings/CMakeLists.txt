# SPDX-License-Identifier: Apache-2.0
#
# settings: the names and descriptions of the settings that all servers have.
millrace_library(settings
  SOURCES kafka_settings.cc memory_shares.cc security_settings.cc server_settings.cc
  USES auth config controller http kafka_groups keyvalue keyvalue_rocksdb os port store storage_open telemetry
  UNOPTIMIZED .)
millrace_test(settings SOURCES memory_shares_test.cc server_settings_test.cc USES settings telemetry SANITIZER none)
