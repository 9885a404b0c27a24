// SPDX-License-Identifier: Apache-2.0
//
// tests/system/schemas/protobuf_test.py adds seeded schemas, with Protobuf's own libraries as oracles.
#include <array>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/schema/test_trial.h"

namespace millrace::schema::protobuf_test {
namespace {

using enum Dialect;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::StartsWith;
using Rows = std::vector<std::array<std::string, 3>>;

Source proto3(const std::string& text) { return {Format::kProtobuf, "syntax = 'proto3';" + text}; }
std::string meaning(const std::string& text, bool normalized = false) {
    return Trial{proto3(text)}.schema->meaning(normalized);
}
std::string refusal(const Source& source) {
    const auto parsed = Schema::parse(source);
    return parsed ? "accepted" : parsed.error().detail();
}

Trial well_known() {
    std::string text;
    for (const char* const file : {"any", "duration", "field_mask", "struct", "timestamp"}) {
        text += std::string{"import 'google/protobuf/"} + file + ".proto';";
    }
    return Trial{proto3(text + R"(package google; message M {
        protobuf.Struct s = 1; protobuf.Value v = 2; protobuf.ListValue l = 3; protobuf.Duration d = 4;
        protobuf.FieldMask f = 5; protobuf.Any a = 6; protobuf.Timestamp t = 7; int64 long_name = 8;
        bytes b = 9 [json_name = "@b"]; double r = 10; })")};
}

TEST(ProtobufForms, JavasMapIsAMap) {
    const std::string map = "package p; message Order { map<string, int32> line_items = 1; }";
    for (const std::string entry : {"LineItemsEntry", "lineItemsEntry"}) {
        for (const std::string scope : {".p.Order.", "Order.", ""}) {
            const std::string java = "package p; message Order { repeated " + scope + entry +
                                     " line_items = 1; message " + entry +
                                     " { option map_entry = true; string key = 1; int32 value = 2; } }";
            const Trial trial{proto3(java)};
            EXPECT_EQ(meaning(java), meaning(map));
            EXPECT_EQ(trial.printed(trial.body(R"({"lineItems":{"a":1}})")), R"({"line_items":{"a":1}})");
            EXPECT_EQ(trial.conflict_with(Trial{proto3(map)}), "");
        }
    }
    for (const std::string fields :
         {"string key = 1;", "double key = 1; int32 value = 2;", "int32 a = 1; int32 b = 2;"}) {
        EXPECT_NE(refusal(proto3("message M { repeated AEntry a = 1; message AEntry { option map_entry = true;" +
                                 fields + "} }")),
                  "accepted");
    }
}

TEST(ProtobufForms, MeaningIgnoresTheSpellingButNotThePositions) {
    const std::string meta = "import 'confluent/meta.proto'; message M { int32 a = 1 [";
    const std::string imports = "import 'google/type/date.proto'; import 'google/type/money.proto';";
    // The third column says which meanings are equal.
    for (const auto& [one, other, equal] :
         Rows{{"message M { int32 a_b = 1; }", "message M { int32 a_b = 1 [json_name = 'aB']; }", "both"},
              {"message M { int32 a_b = 1; }", "message M { int32 a_b = 1 [json_name = 'x']; }", "none"},
              {"package p; message M { M m = 1; }", "package p; message M { .p.M m = 1; }", "both"},
              {"message M { oneof o { int32 a = 1; } optional int32 b = 2; }",
               "message M { optional int32 b = 2; oneof o { int32 a = 1; } }", "both"},
              {meta + "(confluent.field_meta) = { doc: 'd', params: [{key:'a'}, {key:'b'}] }]; }",
               meta + "(confluent.field_meta) = { params {key:'b'} params {key:'a'} }, (confluent.field_meta).doc = "
                      "'d']; }",
               "both"},
              {meta + "(confluent.field_meta).doc = 'd']; }", meta + "(confluent.field_meta).doc = 'e']; }", "none"},
              {"message M { int32 a = 1 [debug_redact = true]; }", "message M { int32 a = 1; }", "none"},
              {"message M { int32 a = 1 [(x) = 1]; }", "message M { int32 a = 1 [(x) = 2]; }", "none"},
              {"message M { int32 a = 1; int32 b = 2; }", "message M { int32 b = 2; int32 a = 1; }", "normalized"},
              {"message M { map<int32, M> a = 1; map<bool, M> b = 2; }",
               "message M { map<bool, M> b = 2; map<int32, M> a = 1; }", "normalized"},
              {"enum E { Z = 0; A = 1; B = 2; }", "enum E { Z = 0; B = 2; A = 1; }", "normalized"},
              {imports, "import 'google/type/money.proto'; import 'google/type/date.proto';", "normalized"},
              {"message A {} message B {}", "message B {} message A {}", "none"},
              {"message M { map<int32, M> a = 1; message L {} }", "message M { message L {} map<int32, M> a = 1; }",
               "none"}}) {
        EXPECT_EQ(meaning(one) == meaning(other), equal == "both") << other;
        EXPECT_EQ(meaning(one, true) == meaning(other, true), equal != "none") << other;
    }
}

TEST(ProtobufForms, EveryServedFormKeepsThePositions) {
    const Trial given{proto3("message O { map<string, string> labels = 1; message Line { string sku = 1; } }")};
    const Result<std::string> line = given.body(R"({"sku":"ab"})", kPlain, "O.Line");
    EXPECT_EQ(line.value(), std::string("\4\0\2\n\2ab", 7));
    const Trial binary{{Format::kProtobuf, given.schema->serialized()}};
    const Trial served{{Format::kProtobuf, binary.schema->text()}};
    EXPECT_THAT(binary.schema->text(), HasSubstr("option map_entry = true;"));
    EXPECT_EQ(served.printed(line), R"({"sku":"ab"})");
    EXPECT_EQ(served.schema->meaning(false), given.schema->meaning(false));
    // Stored ids come from this text.
    EXPECT_EQ(served.schema->identity(),
              "syntax = \"proto3\";\n\nmessage O {\n  message Line {\n    string sku = 1;\n  }\n"
              "  map<string, string> labels = 1;\n}\n\n");
    EXPECT_THAT(given.schema->remarks(), ElementsAre(HasSubstr("O.Line")));
    EXPECT_THAT(served.schema->remarks(), ElementsAre());
    // This writer did not count the entry.
    const std::string skipping("\4\0\0\n\2ab", 7);
    EXPECT_EQ(given.printed(skipping), R"({"sku":"ab"})");
    EXPECT_EQ(Trial{proto3("message O { map<int32, O> m = 1; message A {} message B {} }")}.printed(skipping),
              "undecoded: it names no message of its schema");
}

TEST(ProtobufForms, TakesTheOptionsThatConfluentsParserTakes) {
    const Trial rooted{
        proto3("package io.confluent.x; import 'confluent/meta.proto';"
               "message M { int32 a = 1 [(confluent.field_meta).doc = 'd', retention = RETENTION_SOURCE]; }")};
    EXPECT_THAT(rooted.schema->remarks(), ElementsAre());
    const Trial undefined{
        proto3("import 'confluent/meta.proto'; option (a) = 1; option (b).c = 'x'; message M {"
               "int32 a = 1 [(d) = { e: 1 }, (confluent.field_meta) = { rules { name: 'r' } }, deprecated = true]; }")};
    EXPECT_THAT(undefined.schema->remarks(), ElementsAre(HasSubstr("(a)"), HasSubstr("(b).c"),
                                                         HasSubstr("(confluent.field_meta)"), HasSubstr("(d)")));
    EXPECT_EQ(undefined.printed(undefined.body(R"({"a":1})")), R"({"a":1})");
    EXPECT_THAT(refusal(proto3("message M { int32 a = 1 [packd = true]; }")), HasSubstr("packd"));
    EXPECT_THAT(Trial{proto3("// A.\rmessage M {}")}.schema->remarks(), ElementsAre(HasSubstr("no message")));
    EXPECT_THAT(refusal({Format::kProtobuf, "// A.\nedition = '2023';"}), HasSubstr("editions are not supported"));
}

TEST(ProtobufValues, TakesAndPrintsProtobufsOwnJson) {
    const Trial trial = well_known();
    for (const std::string json :
         {R"({"s":{"a":"x","b":[1.5,null,true,{}]},"v":"x","l":[[]]})", R"({"s":{"fields":{"a":"x"}},"v":{}})",
          R"({"d":"-0.500s","f":"a,bC.dE","t":"9999-12-31T23:59:59.999999999Z"})",
          R"({"d":"315576000000s","f":"","t":"0001-01-01T00:00:00Z","longName":"-9007199254740993","@b":"+/8="})",
          R"({"a":{"@type":"type.googleapis.com/google.M","d":"1s","a":{"@type":"x/google.M"}}})",
          R"({"a":{"@type":"type.googleapis.com/google.protobuf.Int64Value","value":"7"}})",
          // Protobuf's JSON has no form for these.
          R"({"d":{"seconds":"1","nanos":-1},"f":{"paths":["aB"]},"a":{"typeUrl":"x/N","value":"CAE="}})",
          R"({"a":{"typeUrl":"x/google.M","value":"CA=="},"t":{"nanos":-1}})"}) {
        const Result<std::string> body = trial.body(json, kNative);
        EXPECT_EQ(trial.printed(body, kNative), json);
        EXPECT_EQ(trial.printed(trial.body(json), kNative), json);
        EXPECT_EQ(trial.printed(trial.body(trial.printed(body)), kNative), json);
    }
    // The columns are the input, and what the plain and the native dialect make of it.
    for (const auto& [json, plain, native] :
         Rows{{R"({"v":null})", "{}", R"({"v":null})"},
              {R"({"s":{"fields":{"a":{"bool_value":true}}}})", R"({"s":{"a":true}})",
               R"({"s":{"fields":{"a":{"bool_value":true}}}})"},
              {R"({"b":"-_8","r":"1.5"})", R"({"@b":"+/8=","r":1.5})", R"({"@b":"+/8=","r":1.5})"}}) {
        EXPECT_EQ(trial.printed(trial.body(json), kNative), plain);
        EXPECT_EQ(trial.printed(trial.body(json, kNative), kNative), native);
    }
    for (const auto& [json, field, reason] :
         Rows{{R"({"d":"90"})", "d", "such as 90s"},
              {R"({"d":"0.0000000001s"})", "d", "whole nanoseconds"},
              {R"({"t":"2026-12-18T10:00:00"})", "t", "zone"},
              {R"({"a":{"@type":"x/N"}})", "a", "neither defines nor imports"},
              {R"({"a":{"@type":"x/google.M","r":true}})", "a.r", "expected double"}}) {
        EXPECT_THAT(trial.printed(trial.body(json)), testing::AllOf(StartsWith("field " + field), HasSubstr(reason)));
    }
}

TEST(ProtobufValues, WritesTheCanonicalBytes) {
    using namespace std::string_literals;
    const Trial trial{proto3(R"(message M {
        int32 a_b = 1; sint32 s = 2; repeated sfixed32 list = 3; M inner = 4; map<string, int32> counts = 5;
        optional bool flag = 6; float real = 7; string text = 8; })")};
    const std::string text(200, 'x');
    for (const auto& [json, bytes] : std::vector<std::pair<std::string, std::string>>{
             {R"({"a_b":0,"list":[],"real":0,"text":""})", ""},
             {R"({"flag":false,"s":-2,"a_b":-1})", "\x08" + std::string(9, '\xff') + "\x01\x10\x03\x30\0"s},
             {R"({"list":[0,-2],"real":-0.0})", "\x1a\x08\0\0\0\0\xfe\xff\xff\xff\x3d\0\0\0\x80"s},
             {R"({"counts":{"":0},"inner":{}})", "\x22\0\x2a\x04\x0a\0\x10\0"s},
             {R"({"inner":{"text":")" + text + R"(","s":1}})", "\x22\xcd\x01\x10\x02\x42\xc8\x01" + text}}) {
        // The first byte says which message of the file follows.
        EXPECT_EQ(trial.body(json).value(), '\0' + bytes) << json;
    }
}

TEST(ProtobufValues, NamesTheRequiredFieldsThatAreMissing) {
    const Trial trial{
        {Format::kProtobuf, "syntax = 'proto2'; message M { required int32 a = 1; optional M in_m = 2; }"}};
    EXPECT_THAT(trial.printed(trial.body(R"({"in_m":{"in_m":{"a":0}},"a":0})")), HasSubstr("missing: 'in_m.a'"));
}

TEST(ProtobufValues, RefusesAFieldUnderBothItsNames) {
    const Trial trial{proto3("message M { int32 a_b = 1; M in_m = 2; }")};
    EXPECT_THAT(trial.printed(trial.body(R"({"a_b":1,"aB":0})")), HasSubstr("a_b is given under two names"));
    EXPECT_THAT(trial.printed(trial.body(R"({"in_m":{"a_b":1},"inM":{"a_b":0}})")), HasSubstr("in_m is given"));
}

TEST(ProtobufValues, PrintsWhatItsInputTakesBack) {
    const Trial trial{{Format::kProtobuf,
                       "message M { oneof o { int32 a = 1 [default = 5]; int32 b = 2; } map<int32, int32> m = 3;"
                       "extensions 9; } extend M { optional int32 e = 9; }"}};
    const std::string text = trial.printed(trial.body(R"({"b":1,"m":{"1":1,"1.0":2},"[e]":3})"));
    EXPECT_EQ(text, R"({"a":null,"b":1,"m":{"1":2},"[e]":3})");
    EXPECT_EQ(trial.printed(trial.body(text)), text);
}

TEST(ProtobufValues, KeepWhatTheSchemaLacks) {
    using namespace std::string_literals;
    const Trial trial{{Format::kProtobuf,
                       "enum E { A = 1; } message M { optional int32 a = 1 [default = 7]; optional E e = 2; }"
                       "message N { optional int32 n = 1; }"}};
    for (const auto& [body, json] : std::vector<std::pair<std::string, std::string>>{
             {"\0"s, R"({"a":null,"e":null})"},
             {"\0\x08\x07\x10\x05\x48\x01"s, R"({"a":7,"e":null,"@unknown":"EAVIAQ=="})"},
             {"\x02\x02\x48\x01"s, R"({"n":null,"@unknown":"SAE="})"}}) {
        EXPECT_EQ(trial.printed(body), json);
        EXPECT_EQ(trial.body(json).value(), body);
    }
    EXPECT_THAT(trial.printed(trial.body(R"({"@unknown":"SA=="})")), HasSubstr("checking that the event decodes"));
    const Trial untyped = well_known();
    EXPECT_THAT(untyped.printed(untyped.body(R"({"v":{"number_value":"NaN"}})"), kNative), HasSubstr("not finite"));
}

TEST(ProtobufValues, TellTheMessagesOfAFileApart) {
    const Trial trial{proto3(
        "package p; message Created { int32 id = 1; int32 n = 2; message Ping {} } message Deleted { int32 id = 1; }"
        "message Paid { int32 sum = 1; } message In { int32 at = 1; } message Out { int32 at = 1; }")};
    for (const auto& [message, json] :
         std::vector<std::pair<std::string, std::string>>{{"Created", R"({"id":0,"n":0})"},
                                                          {"Created.Ping", R"({"@type":"p.Created.Ping"})"},
                                                          {"Deleted", R"({"@type":"p.Deleted","id":0})"},
                                                          {"Paid", R"({"sum":0})"},
                                                          {"In", R"({"@type":"p.In","at":0})"},
                                                          {"Out", R"({"@type":"p.Out","at":0})"}}) {
        const std::string body = trial.body("{}", kPlain, message).value();
        EXPECT_EQ(trial.printed(body), json);
        EXPECT_EQ(trial.printed(body, kNative), "{}");
        EXPECT_EQ(trial.body(json).value(), body);
        EXPECT_EQ(trial.body(json, kPlain, message).value(), body);
    }
    EXPECT_EQ(trial.printed(trial.body(R"({"at":1})")), "field at: p.Created has no such field");
    EXPECT_THAT(trial.printed(trial.body(R"({"@type":"p.In"})", kPlain, "Out")), HasSubstr("expected p.Out"));
    EXPECT_THAT(trial.printed(trial.body(R"({"@type":"p.No"})")), HasSubstr("no message 'p.No'"));
}

TEST(ProtobufValues, DecodesWhateverItEncodes) {
    const auto wide = [](int count, const std::string& name) {
        std::string fields = "repeated M r = 1; M m = 2; map<int32, M> k = 3; int32 f = 4;";
        for (int i = 5; i <= count; ++i) fields += "int32 " + name + std::to_string(i) + "=" + std::to_string(i) + ";";
        return Trial{proto3("message M {" + fields + "}")};
    };
    const auto items = [](int count) { return R"({"r":[)" + repeated(count, R"({"f":1},)") + "{}]}"; };
    const Trial sparse = wide(60, "f");
    EXPECT_THAT(sparse.printed(sparse.body(items(2000))), StartsWith(R"({"r":[{)"));
    const Trial wordy = wide(400, repeated(200, "f"));
    EXPECT_THAT(wordy.printed(wordy.body(items(20))), StartsWith("checking that the event decodes"));
    for (const int depth : {99, 101, 150, 198}) {
        const std::string chain = repeated(depth, R"({"m":)") + "{}" + repeated(depth, "}");
        EXPECT_EQ(sparse.printed(sparse.body(chain), kNative), chain);
    }
    const std::string maps = repeated(99, R"({"k":{"1":)") + "{}" + repeated(99, "}}");
    EXPECT_EQ(sparse.printed(sparse.body(maps), kNative), maps);
    const Trial trial = well_known();
    for (const int depth : {66, 67}) {
        const std::string json = R"({"v":)" + repeated(depth, R"({"a":)") + "1.0" + repeated(depth + 1, "}");
        EXPECT_EQ(trial.printed(trial.body(json), kNative), depth == 66 ? json : "it nests deeper than 200 levels");
    }
}

TEST(ProtobufRules, CompareExtensions) {
    const auto with = [](const std::string& type) {
        return Trial{Source{Format::kProtobuf, "syntax = 'proto2'; message M { extensions 9; } extend M { optional " +
                                                   type + " x = 9; }"}};
    };
    EXPECT_THAT(with("sint32").conflict_with(with("int32")), HasSubstr("cannot take"));
    EXPECT_EQ(with("int64").conflict_with(with("int32")), "");
}

TEST(ProtobufRules, FollowMovedTypesAndRenamedOneofs) {
    const auto with_money = [](const std::string& package, const std::string& type) {
        Source source = proto3("import 'm.proto'; message M { " + package + ".Money m = 1; }");
        source.imports = {{"m.proto", proto3("package " + package + "; message Money { " + type + " c = 1; }").text}};
        return Trial{source};
    };
    EXPECT_EQ(with_money("b.c", "int64").conflict_with(with_money("a", "int32")), "");
    EXPECT_THAT(with_money("b.c", "string").conflict_with(with_money("a", "int32")), HasSubstr("cannot take"));
    const Trial writer{proto3("message M { oneof o { int32 a = 1; int32 b = 2; } }")};
    EXPECT_EQ(Trial{proto3("message M { oneof p { int32 a = 1; int32 b = 2; } }")}.conflict_with(writer), "");
    EXPECT_THAT(Trial{proto3("message M { oneof p { int32 a = 1; } }")}.conflict_with(writer), HasSubstr("p lacks it"));
}

}  // namespace
}  // namespace millrace::schema::protobuf_test
