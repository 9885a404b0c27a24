# SPDX-License-Identifier: Apache-2.0
#
# schema: parses and compares schemas in Avro, Protobuf and JSON Schema, and converts their events from and to JSON.
millrace_library(schema
  SOURCES avro.cc avro_decode.cc avro_encode.cc avro_meaning.cc avro_plan.cc avro_scalars.cc avro_types.cc events.cc
    json.cc json_documents.cc json_lexer.cc json_members.cc json_pair.cc json_parser.cc json_patterns.cc json_rules.cc
    json_validate.cc protobuf.cc protobuf_decode.cc protobuf_encode.cc protobuf_forms.cc protobuf_kinds.cc
    protobuf_known.cc protobuf_rules.cc scalars.cc schema.cc schema_files.cc walk.cc
  USES base model
  LIBRARIES protobuf::libprotobuf ${MILLRACE_RE2})
millrace_test(schema SOURCES avro_test.cc json_parser_test.cc json_schema_test.cc protobuf_test.cc schema_test.cc USES schema)
