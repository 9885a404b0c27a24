# SPDX-License-Identifier: Apache-2.0
#
# tests/storage: long-term storage on real S3 servers, which tests/storage/with_servers.py starts around the program.
add_executable(millrace_storage_servers conformance_test.cc faults_test.cc)
target_link_libraries(millrace_storage_servers PRIVATE millrace_storage_open GTest::gmock GTest::gtest GTest::gtest_main)
millrace_compile(millrace_storage_servers tests)
millrace_check(program.storage_servers always 40 BUILDS millrace_storage_servers NEEDS peers
  COMMAND ${MILLRACE_TEST_PYTHON} -B tests/storage/with_servers.py $<TARGET_FILE:millrace_storage_servers> --gtest_brief=1)
