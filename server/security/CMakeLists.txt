# SPDX-License-Identifier: Apache-2.0
#
# security: a server's secrets, and the wiring of TLS, users and limits.
millrace_library(security
  SOURCES agreement.cc first_secrets.cc http_guard.cc key_download.cc providers.cc
    rpc_metrics.cc security.cc server_certificate.cc user_audit.cc
  USES access auth base cluster config controller frontend http http_client ledger limits metadata node os rpc rpc_grpc
    runtime runtime_asio port storage_open store settings telemetry tls)
