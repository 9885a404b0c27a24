# SPDX-License-Identifier: Apache-2.0
#
# tests/storage: long-term storage on real S3 servers, which tests/storage/with_servers.py starts around the program.
add_executable(millrace_storage_servers conformance_test.cc faults_test.cc)
target_link_libraries(millrace_storage_servers PRIVATE millrace_storage_open GTest::gmock GTest::gtest GTest::gtest_main)
millrace_compile(millrace_storage_servers tests)
millrace_add_test(program.storage_servers ${MILLRACE_TEST_PYTHON} -B ${PROJECT_SOURCE_DIR}/tests/storage/with_servers.py
  $<TARGET_FILE:millrace_storage_servers> --gtest_brief=1)
set_tests_properties(program.storage_servers PROPERTIES TIMEOUT 900 LABELS "conformance;second")
millrace_place(program.storage_servers millrace_storage_servers)
