# SPDX-License-Identifier: Apache-2.0
#
# tls: certificates, and a Network that encrypts the connections of another.
add_library(millrace_tls INTERFACE)
target_link_libraries(millrace_tls INTERFACE millrace_runtime millrace_telemetry)
