# SPDX-License-Identifier: Apache-2.0
#
# auth: users and their rules, passwords, tokens, and the authenticator that checks a caller's credentials.
millrace_library(auth
  SOURCES acl.cc attempts.cc auth_service.cc authenticator.cc bearer.cc crypto.cc directory.cc file_watcher.cc jwt.cc
    key_fetcher.cc password.cc password_checker.cc roles.cc rules.cc scram.cc seal.cc tokens.cc users.cc
  USES telemetry model runtime base
  LIBRARIES OpenSSL::Crypto nlohmann_json::nlohmann_json)
millrace_test(auth SOURCES authenticator_test.cc formats_test.cc USES auth telemetry sim SMOKE)
