# SPDX-License-Identifier: Apache-2.0
#
# tls: certificates, and a Network that encrypts the connections of another.
millrace_library(tls
  SOURCES certificates.cc context.cc credentials.cc failure.cc handshake.cc listener.cc network.cc session.cc x509.cc
  USES runtime telemetry base
  LIBRARIES OpenSSL::SSL OpenSSL::Crypto)
millrace_test(tls SOURCES credentials_test.cc handshake_test.cc network_test.cc USES tls runtime_asio sim)
