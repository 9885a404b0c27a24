# SPDX-License-Identifier: Apache-2.0
#
# proto: the messages of the controller's gRPC service and the records of its metadata store; generated, messages only.
add_library(millrace_proto STATIC)
protobuf_generate(
  TARGET millrace_proto
  LANGUAGE cpp
  PROTOC_OUT_DIR ${PROJECT_BINARY_DIR}/generated/proto
  PROTOS ${CMAKE_CURRENT_SOURCE_DIR}/controller/controller.proto ${CMAKE_CURRENT_SOURCE_DIR}/records/cluster.proto
         ${CMAKE_CURRENT_SOURCE_DIR}/records/bookmarks.proto ${CMAKE_CURRENT_SOURCE_DIR}/records/histories.proto
         ${CMAKE_CURRENT_SOURCE_DIR}/records/controller.proto ${CMAKE_CURRENT_SOURCE_DIR}/records/log.proto
         ${CMAKE_CURRENT_SOURCE_DIR}/records/moments.proto
         ${CMAKE_CURRENT_SOURCE_DIR}/records/copy_calls.proto ${CMAKE_CURRENT_SOURCE_DIR}/records/queue_calls.proto
         ${CMAKE_CURRENT_SOURCE_DIR}/records/tables.proto ${CMAKE_CURRENT_SOURCE_DIR}/records/transaction_calls.proto
         ${CMAKE_CURRENT_SOURCE_DIR}/records/transactions.proto ${CMAKE_CURRENT_SOURCE_DIR}/records/disk.proto
         ${CMAKE_CURRENT_SOURCE_DIR}/records/overview.proto ${CMAKE_CURRENT_SOURCE_DIR}/records/schemas.proto
         ${CMAKE_CURRENT_SOURCE_DIR}/records/topic_calls.proto ${CMAKE_CURRENT_SOURCE_DIR}/records/kafka_groups.proto
         ${CMAKE_CURRENT_SOURCE_DIR}/records/workers.proto ${CMAKE_CURRENT_SOURCE_DIR}/records/users.proto)
# Generated code: not held to our warnings, and not warned about where it is included.
target_include_directories(millrace_proto SYSTEM PUBLIC ${PROJECT_BINARY_DIR}/generated)
target_include_directories(millrace_proto PUBLIC ${PROJECT_SOURCE_DIR})
# Generated sources name their own headers from here.
target_include_directories(millrace_proto PRIVATE ${PROJECT_BINARY_DIR}/generated/proto)
target_compile_options(millrace_proto PRIVATE ${MILLRACE_FLAGS_control})
target_link_libraries(millrace_proto PUBLIC millrace_base millrace_model millrace_rpc protobuf::libprotobuf Threads::Threads)
target_precompile_headers(millrace_proto PRIVATE ${PROJECT_SOURCE_DIR}/cmake/pch_proto.h)
target_compile_options(millrace_proto PRIVATE ${MILLRACE_PCH_TEMPLATES} ${MILLRACE_PCH_NO_TIMES})
set_target_properties(millrace_proto PROPERTIES UNITY_BUILD OFF)
file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/generated/proto)

if(MILLRACE_CLIENT_ONLY)
  return()
endif()

# These tests compare the .proto files with the pages that document them.
millrace_test(proto
  SOURCES proto_test.cc golden_test.cc comments_test.cc methods_test.cc testing/page_tables.cc testing/sample_bytes.cc
  USES proto model base)
set(sources controller/cluster.proto controller/controller.proto records/cluster.proto records/controller.proto records/log.proto
  records/bookmarks.proto records/histories.proto records/workers.proto
  records/copy_calls.proto records/moments.proto records/queue_calls.proto records/users.proto
  records/tables.proto records/transactions.proto records/disk.proto records/overview.proto records/schemas.proto
  records/kafka_groups.proto records/topic_calls.proto records/transaction_calls.proto testing/uncommented.proto)
list(TRANSFORM sources PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)
set(described ${CMAKE_CURRENT_BINARY_DIR}/sources.desc)
add_custom_command(OUTPUT ${described}
  COMMAND protobuf::protoc -I ${PROJECT_SOURCE_DIR} --include_source_info --descriptor_set_out=${described} ${sources}
  DEPENDS ${sources} VERBATIM)
target_sources(millrace_proto_test PRIVATE ${described})
target_compile_definitions(millrace_proto_test PRIVATE
  MILLRACE_SOURCE_DIR="${PROJECT_SOURCE_DIR}" MILLRACE_PROTO_SOURCES="${described}")
