# SPDX-License-Identifier: Apache-2.0
#
# Feeds hostile bytes to every decoder. entries.h has the entry functions, and corpus/ their stored inputs. With
# MILLRACE_FUZZ, each is a libFuzzer program (best together with MILLRACE_SANITIZER=address); scripts/fuzz.sh builds and
# runs them. Without it, tests replay the corpus and mutations of it.
option(MILLRACE_FUZZ "build the libFuzzer programs" OFF)

millrace_library(seeds SOURCES disk_seeds.cc wire_seeds.cc
  USES backup controller proto storage_history store container tiering storage log metadata_embedded wire_testing wire bookie_protocol ledger)
millrace_test(wire_fuzz SOURCES bookkeeper_entries.cc corpus_test.cc wire_entries.cc USES seeds wire_testing wire bookie bookie_protocol ledger)
millrace_test(disk_fuzz
  SOURCES disk_corpus_test.cc allocation_bound.cc container_entries.cc controller_entries.cc described_journal.cc journal_directory_entry.cc
    journal_record_entries.cc marks_entries.cc metadata_entries.cc object_entries.cc snapshot_entries.cc metadata_copy_entry.cc
  USES seeds storage_history backup controller recovery inspect store container tiering storage log metadata_embedded metadata_testing keyvalue_testing wire_testing sim)
millrace_test(topic_fuzz SOURCES topic_corpus_test.cc topic_entries.cc USES topics state wire wire_testing)
target_compile_definitions(millrace_topic_fuzz_test PRIVATE MR_FUZZ_CORPUS="${CMAKE_CURRENT_SOURCE_DIR}/corpus")
# Each entry speaks the language of its own room.
set_target_properties(millrace_seeds millrace_disk_fuzz_test PROPERTIES UNITY_BUILD OFF)
millrace_test(auth_fuzz SOURCES auth_corpus_test.cc auth_entries.cc limits_entries.cc USES limits auth telemetry wire_testing)
millrace_test(schema_fuzz SOURCES schema_corpus_test.cc schema_entries.cc USES schema wire_testing
  LIBRARIES nlohmann_json::nlohmann_json)
millrace_test(kafka_fuzz SOURCES allocation_bound.cc group_entries.cc kafka_corpus_test.cc kafka_entries.cc
  USES kafka kafka_groups wire)
foreach(test auth_fuzz kafka_fuzz schema_fuzz wire_fuzz disk_fuzz)
  target_compile_definitions(millrace_${test}_test PRIVATE MR_FUZZ_CORPUS="${CMAKE_CURRENT_SOURCE_DIR}/corpus")
endforeach()

add_executable(millrace_make_corpus make_corpus.cc)
millrace_compile(millrace_make_corpus tests)
target_link_libraries(millrace_make_corpus PRIVATE millrace_seeds)

if(MILLRACE_FUZZ)
  # Everything is instrumented, so that the fuzzer sees which branches of the rooms an input takes.
  target_compile_options(millrace_flags INTERFACE -fsanitize=fuzzer-no-link)
  target_link_options(millrace_flags INTERFACE -fsanitize=fuzzer-no-link)
  add_custom_target(millrace_fuzzers)
  # millrace_fuzzer(<entry> SOURCES entries.cc... USES room...) makes millrace_fuzz_<entry>.
  function(millrace_fuzzer entry)
    cmake_parse_arguments(FUZZER "" "" "SOURCES;USES" ${ARGN})
    set(target millrace_fuzz_${entry})
    add_executable(${target} fuzzer_main.cc ${FUZZER_SOURCES})
    target_compile_definitions(${target} PRIVATE MR_FUZZ_ENTRY=${entry})
    target_link_libraries(${target} PRIVATE millrace_flags)
    foreach(used IN LISTS FUZZER_USES)
      target_link_libraries(${target} PRIVATE millrace_${used})
    endforeach()
    target_link_options(${target} PRIVATE -fsanitize=fuzzer)
    set_target_properties(${target} PROPERTIES UNITY_BUILD OFF)
    add_dependencies(millrace_fuzzers ${target})
  endfunction()
  foreach(entry audit_slot authorization_header bearer_token delegation_token scram_messages users_file)
    millrace_fuzzer(${entry} SOURCES auth_entries.cc USES telemetry auth)
  endforeach()
  foreach(entry kafka_batch kafka_compressions kafka_messages)
    millrace_fuzzer(${entry} SOURCES kafka_entries.cc allocation_bound.cc USES telemetry kafka)
  endforeach()
  millrace_fuzzer(kafka_group_changes SOURCES group_entries.cc USES telemetry kafka_groups wire)
  millrace_fuzzer(limits_file SOURCES limits_entries.cc USES telemetry limits)
  millrace_fuzzer(usage_report SOURCES limits_entries.cc USES telemetry limits)
  millrace_fuzzer(frames SOURCES wire_entries.cc USES telemetry wire)
  millrace_fuzzer(appends SOURCES wire_entries.cc USES telemetry wire)
  millrace_fuzzer(events SOURCES wire_entries.cc USES telemetry wire)
  millrace_fuzzer(bookie_messages SOURCES bookkeeper_entries.cc USES telemetry bookie bookie_protocol ledger)
  millrace_fuzzer(bookkeeper_nodes SOURCES bookkeeper_entries.cc USES telemetry bookie bookie_protocol ledger)
  millrace_fuzzer(container_entries SOURCES container_entries.cc allocation_bound.cc USES telemetry container)
  millrace_fuzzer(container_operation SOURCES container_entries.cc allocation_bound.cc USES telemetry container)
  millrace_fuzzer(controller_records SOURCES controller_entries.cc allocation_bound.cc USES controller metadata_testing sim)
  millrace_fuzzer(controller_requests SOURCES controller_entries.cc allocation_bound.cc USES controller metadata_testing sim)
  millrace_fuzzer(journal_directory SOURCES journal_directory_entry.cc described_journal.cc allocation_bound.cc USES log sim)
  millrace_fuzzer(journal_records SOURCES journal_record_entries.cc allocation_bound.cc USES telemetry log)
  millrace_fuzzer(ledger_header SOURCES bookkeeper_entries.cc USES telemetry bookie bookie_protocol ledger)
  millrace_fuzzer(ledger_state SOURCES bookkeeper_entries.cc USES telemetry bookie bookie_protocol ledger)
  millrace_fuzzer(marks SOURCES marks_entries.cc allocation_bound.cc USES store storage storage_history log)
  millrace_fuzzer(metadata_copy SOURCES metadata_copy_entry.cc USES backup sim)
  millrace_fuzzer(metadata_rows SOURCES metadata_entries.cc allocation_bound.cc USES metadata_embedded keyvalue_testing sim)
  millrace_fuzzer(object SOURCES object_entries.cc allocation_bound.cc USES inspect sim)
  millrace_fuzzer(schemas SOURCES schema_entries.cc USES telemetry schema)
  millrace_fuzzer(snapshot SOURCES snapshot_entries.cc allocation_bound.cc USES telemetry container)
  millrace_fuzzer(topic_frames SOURCES topic_entries.cc USES telemetry topics state wire)
endif()
