# SPDX-License-Identifier: Apache-2.0
#
# Gives the tests of CMakeLists.txt their tier, as ../tiers.cmake lists it, and their order.

get_directory_property(split_tests SPLIT_TESTS)
foreach(test IN LISTS split_tests)
  foreach(property ENVIRONMENT LABELS PROCESSORS RESOURCE_LOCK SKIP_REGULAR_EXPRESSION TIMEOUT WORKING_DIRECTORY)
    get_property(value TEST ${test} PROPERTY ${property})
    if(value)
      set_property(TEST ${test}.second PROPERTY ${property} "${value}")
    endif()
  endforeach()
  set_property(TEST ${test} APPEND PROPERTY ENVIRONMENT TEST_TIER=first)
  set_property(TEST ${test}.second APPEND PROPERTY ENVIRONMENT TEST_TIER=second)
  set_property(TEST ${test}.second APPEND PROPERTY LABELS second)
  # The two halves may build into the same folder.
  set_property(TEST ${test} ${test}.second APPEND PROPERTY RESOURCE_LOCK ${test})
endforeach()

get_directory_property(tests TESTS)
foreach(test IN LISTS tests)
  millrace_place(${test})
  # A small machine would give each server one loop, and a light load would use only one thread.
  get_property(labels TEST ${test} PROPERTY LABELS)
  if(labels MATCHES "second|nightly")
    set(loops 3)
    if(test IN_LIST MILLRACE_FIFTEEN_LOOPS)
      set(loops 15)
    endif()
    set_property(TEST ${test} APPEND PROPERTY ENVIRONMENT MILLRACE_EVENT_LOOPS=${loops} MILLRACE_MAIN_LOOP_CONNECTIONS=0
      MILLRACE_MAIN_LOOP_LOAD_PERCENT=0)
  endif()
endforeach()

# These tests run one at a time, because Maven locks neither its downloads nor its output.
foreach(name bookies cluster.second cluster_log cluster_script controllers flink flink.second java java.second java_client
    java_client.second kafka_elastic_clients moves protobuf.second secrets.second secure_java)
  if(TEST system.${name})
    set_property(TEST system.${name} APPEND PROPERTY RESOURCE_LOCK maven)
  endif()
endforeach()

# A released cluster keeps its ports.
set_property(TEST system.cluster_released system.cluster_released.second system.kafka_elastic_clients
  system.kafka_released_migrations.second APPEND PROPERTY RESOURCE_LOCK released_ports)

# ctest starts the tests with the highest cost first, so that no long test runs alone at the end. Those with
# PROCESSORS come before all others: shorter tests would take each processor as soon as it became free.
set(cost 1000)
foreach(name java flink java_client cluster cluster_script moves cluster_log controllers secure_java bookies compose console
    cluster_kill_loop kill_loop raw_kill_loop package released secrets s3 faults access recover import repair storage_losses
    cluster_released erasure secure_cli tour compaction)
  math(EXPR cost "${cost} - 1")
  foreach(test system.${name} system.${name}.second)
    if(TEST ${test})
      set_property(TEST ${test} PROPERTY COST ${cost})
    endif()
  endforeach()
endforeach()
