// SPDX-License-Identifier: Apache-2.0
//
// tests/system/schemas also compares Avro with Apache's implementation, and the other formats with Confluent's.
#include <array>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/schema/events.h"

namespace millrace::schema {
namespace {

using enum Format;
using ::testing::HasSubstr;

// The texts of these tests have ' for ".
std::string with_quotes(std::string text) {
    std::ranges::replace(text, '\'', '"');
    return text;
}

std::string times(int count, const std::string& part) {
    std::string text;
    for (int i = 0; i < count; ++i) text += part;
    return text;
}

std::shared_ptr<const Schema> schema_of(Format format, const std::string& text) {
    auto parsed = Schema::parse({format, with_quotes(text)});
    EXPECT_TRUE(parsed) << text << ": " << parsed.error().detail();
    return parsed.value();
}

std::string refusal_of(Format format, const std::string& text) {
    const auto parsed = Schema::parse({format, with_quotes(text)});
    return parsed ? "accepted" : parsed.error().detail();
}

std::string decoded(const Schema& reader, const Schema& writer, const std::string& body) {
    std::string text;
    const Result<void> done = reader.decoder_for(writer).value()(body, text);
    std::ranges::replace(text, '"', '\'');
    return done ? text : done.error().detail();
}

// Returns the value after its way through an event, or the error.
std::string through(Format format, const std::string& text, const std::string& value, const std::string& reader = "") {
    const auto writer = schema_of(format, text);
    const Result<Json> json = Json::parse(with_quotes(value));
    if (!json) return json.error().detail();
    std::string body;
    if (const Result<void> done = writer->encode(*json, "", body); !done) return done.error().detail();
    return decoded(reader.empty() ? *writer : *schema_of(format, reader), *writer, body);
}

std::string conflict(Format format, const std::string& writer, const std::string& reader) {
    Walk walk{kSchemaStepsMax};
    const auto found = schema_of(format, reader)->conflicts_with(*schema_of(format, writer), walk);
    return !found ? found.error().detail() : found->empty() ? "" : found->front();
}

std::string record(const std::string& fields, const std::string& name = "R") {
    return "{'type':'record','name':'" + name + "','fields':[" + fields + "]}";
}
std::string proto(const std::string& fields) { return "syntax = 'proto3'; message M {" + fields + "}"; }

TEST(Avro, KeepsEveryDigit) {
    for (const auto& [type, value] : std::vector<std::pair<std::string, std::string>>{
             {"['double','long']", "9007199254740993"},
             {"'long'", "-9223372036854775808"},
             {"['float','double']", "0.1234567890123"},
             {"'double'", "-0.0"},
             {"'float'", "'-Infinity'"},
             {"['bytes','string']", "'\\u0001\\n\\\\é'"},
             {"{'type':'bytes','logicalType':'decimal','precision':30,'scale':2}", "-1234567890123456789012345678.90"},
             {"{'type':'fixed','name':'F','size':1,'logicalType':'decimal','precision':3,'scale':3}", "-0.128"},
             {"{'type':'long','logicalType':'timestamp-nanos'}", "'1677-09-21T00:12:43.145224192Z'"},
             {"{'type':'long','logicalType':'timestamp-millis'}", "9223372036854775807"},
             {"{'type':'int','logicalType':'date'}", "'0001-01-01'"},
             {"{'type':'long','logicalType':'time-micros'}", "'23:59:59.999999'"}}) {
        EXPECT_EQ(through(kAvro, type, value), value) << type;
    }
    EXPECT_EQ(through(kAvro, "['null','string']", "{'string':'a'}"), "'a'");
    EXPECT_EQ(through(kAvro, "{'type':'long','logicalType':'timestamp-millis'}", "'1970-01-01 00:30:00.5+01:00'"),
              "'1969-12-31T23:30:00.500Z'");
}

TEST(Avro, NamesTheFieldThatDoesNotFit) {
    const std::string item = record("{'name':'n','type':'int'}", "Item");
    const std::string order = record("{'name':'items','type':['null',{'type':'array','items':" + item + "}]}");
    EXPECT_EQ(through(kAvro, order, "{}"), "{'items':null}");
    EXPECT_EQ(through(kAvro, order, "{'items':[{'n':1e2},{'n':2147483648}]}"),
              "field items[1].n: expected int, found 2147483648");
    EXPECT_EQ(through(kAvro, order, "{'items':[{}]}"), "field items[0].n: it is missing, and has no default");
    EXPECT_EQ(through(kAvro, order, "{'itmes':[]}"), "field itmes: R has no such field");
    EXPECT_EQ(through(kAvro, order, "{'items':[],'items':[]}"), "the key 'items' occurs twice");
    const std::string money = "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}";
    for (const char* const value : {"1.234", "100", "1e-2000000000"}) {
        EXPECT_THAT(through(kAvro, money, value), HasSubstr("expected a decimal of 4 digits"));
    }
}

TEST(Avro, GivesOldEventsTheFieldsOfTheReader) {
    const std::string writer = record("{'name':'gone','type':'string'},{'name':'a','type':'int'}");
    const std::string reader = record(
        "{'name':'b','aliases':['a'],'type':['null','double']},"
        "{'name':'c','type':'bytes','default':'\\u00ff'}");
    EXPECT_EQ(conflict(kAvro, writer, reader), "");
    EXPECT_EQ(through(kAvro, writer, "{'gone':'x','a':7}", reader), "{'b':7.0,'c':'/w=='}");
    EXPECT_EQ(conflict(kAvro, reader, writer), "the reader's field gone has no default, and the writer lacks it");
}

TEST(Avro, RefusesHostileEvents) {
    const auto fault = [](const std::string& text, const std::string& body) {
        const auto parsed = schema_of(kAvro, text);
        return decoded(*parsed, *parsed, body);
    };
    const std::string huge = times(8, "\xFE") + "\x7F";
    EXPECT_THAT(fault("{'type':'array','items':'null'}", huge), HasSubstr("more work"));
    EXPECT_EQ(fault("'string'", huge), "the event ends too early");
    EXPECT_EQ(fault("'string'", "\x02\xFF"), "a string is not UTF-8");
    EXPECT_EQ(fault("'long'", times(10, "\xFF") + "\x01"), "a number is cut off or too long");
    EXPECT_EQ(fault("['null']", "\x01"), "the union has no choice -1");
    EXPECT_EQ(fault("'int'", "\x02\x02"), "the value is followed by 1 more byte");
    EXPECT_THAT(fault(record("{'name':'again','type':'R'}"), ""), HasSubstr("nests deeper"));
    // No bytes at all stand for 2^40 records.
    std::string doubling = record("", "R0");
    for (int i = 1; i <= 40; ++i) {
        doubling = record("{'name':'a','type':" + doubling + "},{'name':'b','type':'R" + std::to_string(i - 1) + "'}",
                          "R" + std::to_string(i));
    }
    EXPECT_THAT(fault(doubling, ""), HasSubstr("more work"));
}

TEST(Schemas, AreRefusedBeyondTheLimits) {
    EXPECT_THAT(refusal_of(kAvro, times(60'000, "[")), HasSubstr("nests deeper"));
    EXPECT_THAT(refusal_of(kAvro, times(300'000, " ") + "'int'"), HasSubstr("over 262,144 bytes"));
    EXPECT_THAT(refusal_of(kAvro, record("{'name':'a','type':'R','default':{}}")), HasSubstr("nests deeper"));
    EXPECT_THAT(refusal_of(kAvro, record("{'name':'a','type':'int','default':'1'}")), HasSubstr("the default of R.a"));
    EXPECT_THAT(refusal_of(kProtobuf, times(10'000, "message A {")), HasSubstr("nests deeper"));
    EXPECT_THAT(refusal_of(kProtobuf, "option (a) = {" + times(30'000, "a<") + "};"), HasSubstr("an option"));
    EXPECT_THAT(refusal_of(kProtobuf, "package " + times(30'000, "a.") + "a;"), HasSubstr("a name"));
    EXPECT_THAT(refusal_of(kProtobuf, proto("reserved " + times(1500, "1,") + "1;")), HasSubstr("reserved ranges"));
    EXPECT_THAT(refusal_of(kProtobuf, "import '/etc/passwd';"), HasSubstr("needs a reference"));
    EXPECT_THAT(refusal_of(kJson, "{'$ref':'http://127.0.0.1/a'}"), HasSubstr("needs a reference"));
}

TEST(Protobuf, PrintsEveryFieldAndWholeNumbers) {
    const std::string text =
        "syntax = 'proto3'; import 'google/protobuf/timestamp.proto'; import 'google/protobuf/wrappers.proto';"
        "message M { uint64 big_number = 1; map<int32, bytes> m = 2; optional bool o = 3; string s = 4;"
        "  google.protobuf.Timestamp t = 5; google.protobuf.Int32Value w = 6; oneof k { int32 a = 7; M b = 8; } }";
    EXPECT_EQ(through(kProtobuf, text,
                      "{'bigNumber':18446744073709551615,'m':{'-1':'YQ=='},'t':'1969-12-31T23:59:59.5Z','w':0}"),
              "{'big_number':18446744073709551615,'m':{'-1':'YQ=='},'o':null,'s':'',"
              "'t':'1969-12-31T23:59:59.500000Z','w':0,'a':null,'b':null}");
    EXPECT_EQ(through(kProtobuf, text, "{'b':{'s':1}}"), "field b.s: expected string, found 1");
    EXPECT_THAT(through(kProtobuf, text, "{'a':1,'b':{}}"), HasSubstr("oneof k"));
}

TEST(Protobuf, RefusesTypesOnWhichTheLibraryAborts) {
    const std::string option =
        "import 'google/protobuf/descriptor.proto';"
        "extend google.protobuf.FileOptions { optional M m = 5000; } option (m) = { a {} };";
    EXPECT_EQ(refusal_of(kProtobuf, option + "message M { optional M a = 1; }"), "accepted");
    for (const std::string name : {"weak", "(google.protobuf.FieldOptions.weak)"}) {
        EXPECT_THAT(refusal_of(kProtobuf, option + "message M { optional M a = 1 [" + name + " = true]; }"),
                    HasSubstr("weak fields"));
    }
    EXPECT_THAT(refusal_of(kProtobuf, option + "message M { map<M, M> a = 1; }"), HasSubstr("Key in map"));
    EXPECT_THAT(refusal_of(kProtobuf, option + "message M { option map_entry = true; repeated M a = 1; }"),
                HasSubstr("map_entry"));
    for (const std::string misuse :
         {"message M { option map_entry = true; }",
          "extend google.protobuf.FileOptions { optional group G = 5000 { option map_entry = true; } }"
          "option (g) = {};",
          "message X { map<int32, int32> e = 1; extensions 2 to 9; }"
          "message Y { extend X { repeated X.EEntry e = 2; } }"}) {
        EXPECT_THAT(refusal_of(kProtobuf, "import 'google/protobuf/descriptor.proto';" + misuse),
                    HasSubstr("map_entry"));
    }
}

TEST(Protobuf, BoundsTheMemoryOfEmptyMessages) {
    std::string fields = "repeated M m = 1;";
    for (int i = 2; i < 1000; ++i) fields += "int64 f" + std::to_string(i) + " = " + std::to_string(i) + ";";
    const auto parsed = schema_of(kProtobuf, proto(fields));
    EXPECT_THAT(decoded(*parsed, *parsed, '\0' + times(100'000, {'\x0A', '\0'})), HasSubstr("more work"));
}

TEST(Protobuf, KnowsWhichChangesBreakReaders) {
    for (const auto& [writer, reader, reason] : std::vector<std::array<std::string, 3>>{
             {"int32 a = 1; string b = 2;", "int64 renamed = 1; repeated bytes b = 2; M c = 3;", ""},
             {"int32 a = 1; int32 b = 2;", "oneof o { int32 a = 1; int32 c = 3; }", ""},
             {"int32 a = 1;", "sint32 a = 1;", "cannot take"},
             {"int32 a = 1;", "repeated int32 a = 1;", "repeated in only one"},
             {"map<string, int32> a = 1;", "map<string, string> a = 1;", "cannot take"},
             {"message N {}", "", "lacks the message M.N"},
             {"int32 a = 1; int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }", "can set both"},
             {"oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; }", "oneof o lacks"}}) {
        const std::string found = conflict(kProtobuf, proto(writer), proto(reader));
        EXPECT_TRUE(reason.empty() ? found.empty() : found.find(reason) != found.npos) << reader << ": " << found;
    }
}

TEST(JsonSchema, NeverBacktracksOrLoops) {
    EXPECT_THAT(through(kJson, "{'pattern':'^(a+)+$'}", "'" + times(100'000, "a") + "b'"), HasSubstr("rule pattern"));
    EXPECT_THAT(through(kJson, "{'pattern':'(?=a)'}", "'a'"), HasSubstr("is not RE2"));
    EXPECT_THAT(through(kJson, "{'not':{'$ref':'#'}}", "1"), HasSubstr("nests deeper"));
    const std::string twice = "{'type':'array','anyOf':[{'items':{'$ref':'#'}},{'items':{'$ref':'#'}}]}";
    EXPECT_THAT(through(kJson, twice, times(40, "[") + "1" + times(40, "]")), HasSubstr("more work"));
    EXPECT_EQ(conflict(kJson, twice, twice), "");
    EXPECT_EQ(through(kJson, "{'multipleOf':0.1,'maximum':9007199254740993}", "9007199254740992.7"),
              "9007199254740992.7");
    EXPECT_THAT(through(kJson, "{'maximum':9007199254740992}", "9007199254740993"), HasSubstr("beyond the maximum"));
}

TEST(JsonSchema, KnowsWhichChangesBreakReaders) {
    for (const auto& [writer, reader, reason] : std::vector<std::array<std::string, 3>>{
             {"{'additionalProperties':false}", "{'properties':{'a':{'type':'string'}}}", ""},
             {"{'type':['integer','null']}", "{'anyOf':[{'type':'number'},{'type':'null'}]}", ""},
             {"{'enum':['a','b']}", "{'type':'string','maxLength':1}", ""},
             {"{}", "{'properties':{'a':{'type':'string'}}}", "field a: the reader takes string"},
             {"{'type':'number'}", "{'type':'integer'}", "takes integer"},
             {"{'enum':[1,2]}", "{'enum':[1.0]}", "refuses 2"},
             {"{'minimum':1}", "{'exclusiveMinimum':1}", "minimum is stricter"},
             {"{'items':{}}", "{'items':{'required':['a']}}", "field [0].a: only the reader requires it"},
             {"{}", "{'additionalProperties':false}", "additionalProperties is stricter"}}) {
        const std::string found = conflict(kJson, writer, reader);
        EXPECT_TRUE(reason.empty() ? found.empty() : found.find(reason) != found.npos) << reader << ": " << found;
    }
}

TEST(Events, CarryTheirIdAndLeaveTheOutputAloneAfterAnError) {
    const Source source{kAvro, "\"string\""};
    const EventEncoder encoder{0x01020304, Schema::parse(source).value()};
    std::string event;
    EXPECT_FALSE(encoder.encode(Json::parse("1").value(), event));
    ASSERT_TRUE(encoder.encode(Json::parse("\"a\"").value(), event));
    EXPECT_EQ(event, std::string("\0\1\2\3\4\2a", 7));

    EventDecoder decoder;
    EXPECT_EQ(decoder.missing("plain text"), std::nullopt);
    EXPECT_EQ(decoder.missing(event), 0x01020304u);
    decoder.learn(0x01020304, source);
    EXPECT_EQ(decoder.missing(event), std::nullopt);
    std::string text;
    EXPECT_FALSE(decoder.decode(event + "more", text));
    EXPECT_TRUE(decoder.decode(event, text));
    EXPECT_EQ(text, "\"a\"");
    for (SchemaId id = 1; id < 10'000; ++id) decoder.learn(id, invalid("unknown"));
    EXPECT_EQ(decoder.missing(event), 0x01020304u) << "the decoder keeps only so many";
}

}  // namespace
}  // namespace millrace::schema
