# SPDX-License-Identifier: Apache-2.0
#
# mirror_kafka: copies Kafka's topics and groups with their offsets. Only this room uses librdkafka, which it loads on demand.
find_path(MILLRACE_RDKAFKA_HEADERS librdkafka/rdkafka.h REQUIRED)
millrace_library(mirror_kafka
  SOURCES ages.cc group_copies.cc kcat_file.cc librdkafka.cc partition_copies.cc run.cc source_cluster.cc
    source_reader.cc target_topics.cc topic_account.cc topic_source.cc
  USES base client frontend kafka_batch mirror model proto runtime runtime_asio wire
  LIBRARIES ${CMAKE_DL_LIBS})
millrace_test(mirror_kafka SOURCES kcat_file_test.cc run_test.cc USES mirror_kafka)
