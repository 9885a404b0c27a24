# SPDX-License-Identifier: Apache-2.0
#
# settings: the names and descriptions of the settings that all servers have.
millrace_library(settings
  SOURCES security_settings.cc server_settings.cc
  USES auth config controller http keyvalue keyvalue_rocksdb os port store storage_open telemetry
  UNOPTIMIZED .)
millrace_test(settings SOURCES server_settings_test.cc USES settings telemetry SANITIZER none)
