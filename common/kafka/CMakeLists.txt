# SPDX-License-Identifier: Apache-2.0
#
# kafka_batch: Kafka's batches of records, and their compressions.
millrace_library(kafka_batch NO_PCH
  SOURCES batch.cc batch_builder.cc compression.cc
  USES base
  LIBRARIES ZLIB::ZLIB ${MILLRACE_LZ4} ${MILLRACE_SNAPPY} ${MILLRACE_ZSTD})
millrace_test(kafka_batch NO_PCH SOURCES batch_test.cc compression_test.cc USES kafka_batch SMOKE)
add_subdirectory(messages)
