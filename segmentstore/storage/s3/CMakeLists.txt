# SPDX-License-Identifier: Apache-2.0
#
# storage_s3: long-term storage in a bucket of S3.
set(MILLRACE_OPTIMIZE control)
millrace_library(storage_s3
  SOURCES aws_settings.cc bucket.cc credential_source.cc s3_client.cc s3_object_writer.cc s3_place.cc
    s3_storage.cc server_claim.cc signature.cc
  USES http_client storage telemetry runtime_asio runtime base
  LIBRARIES OpenSSL::Crypto pugixml::pugixml nlohmann_json::nlohmann_json)
millrace_test(storage_s3 SOURCES s3_settings_test.cc USES storage_s3)
