# SPDX-License-Identifier: Apache-2.0
#
# wire: the frames between clients and segment stores: encode, decode, appends out of blocks; no sockets.
millrace_library(wire NO_PCH
  SOURCES any_message.cc append_assembler.cc decode.cc describe.cc encode.cc event.cc frame.cc
    partition_copies.cc partitions.cc record_filter.cc records.cc segment_list.cc transaction_steps.cc utf.cc
  USES base model)
add_subdirectory(testing)
millrace_test(wire
  SOURCES any_message_test.cc append_assembler_test.cc event_test.cc messages_test.cc partitions_test.cc
    record_filter_test.cc utf_test.cc
  USES wire wire_testing SMOKE)
millrace_test(wire_page SOURCES page_test.cc USES wire SMOKE)
if(TARGET millrace_wire_page_test)
  target_compile_definitions(millrace_wire_page_test PRIVATE MILLRACE_WIRE_PAGE="${PROJECT_SOURCE_DIR}/docs/protocol/wire.md")
endif()
