# SPDX-License-Identifier: Apache-2.0
#
# limits: how many connections, requests and bytes each scope may use. segmentstore/port tests them.
millrace_library(limits
  SOURCES limits.cc limits_file.cc stored_bytes.cc tenant.cc tenants.cc usage.cc
  USES auth config telemetry model runtime base)
