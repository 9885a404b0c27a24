// SPDX-License-Identifier: Apache-2.0
//
// What JSON means in Avro, and when two schemas are the same. tests/system/schemas/avro_values_test.py adds seeded
// schemas, with fastavro as the oracle.
#include <algorithm>
#include <array>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/schema/events.h"
#include "common/schema/scalars.h"

namespace millrace::schema::avro_test {
namespace {

using ::testing::HasSubstr;
using Rows = std::vector<std::array<std::string, 3>>;

// The texts of these tests have ' for ".
std::string swapped(std::string text, char from = '\'', char to = '"') {
    std::ranges::replace(text, from, to);
    return text;
}

std::shared_ptr<const Schema> avro_schema(const std::string& text) {
    return Schema::parse({Format::kAvro, swapped(text)}).value();
}

std::string record(const std::string& name, const std::string& fields) {
    return "{'type':'record','name':'" + name + "','fields':[" + fields + "]}";
}
std::string field(const std::string& name, const std::string& type) {
    return "{'name':'" + name + "','type':" + type + "}";
}
std::string logical(const std::string& base, const std::string& name) {
    return "{'type':'" + base + "','logicalType':'" + name + "'}";
}
std::string money() { return "{'type':'bytes','logicalType':'decimal','precision':10,'scale':2}"; }

struct Codec {
    explicit Codec(const std::string& text, Format format = Format::kAvro) : source{format, swapped(text)} {}

    Result<std::string> event_of(const std::string& line, Dialect dialect = Dialect::kPlain) {
        const EventEncoder encoder{1, Schema::parse(source).value(), "", dialect};
        MR_TRY(const Json value, encoder.parse(swapped(line)));
        std::string event;
        MR_TRY_VOID(encoder.encode(value, event, &doubt));
        return event;
    }

    std::string text_of(const std::string& event, Dialect dialect = Dialect::kPlain, bool as_line = false) const {
        EventDecoder decoder{reader, {dialect}};
        decoder.learn(1, source);
        std::string text;
        const Result<void> done = as_line ? decoder.decode_line(event, text) : decoder.decode(event, text);
        return done ? swapped(text, '"', '\'') : done.error().detail();
    }

    // Returns the line after its way through an event, or the error.
    std::string through(const std::string& line, Dialect in = Dialect::kPlain, Dialect out = Dialect::kPlain) {
        const Result<std::string> event = event_of(line, in);
        return event ? text_of(*event, out) : event.error().detail();
    }

    Source source;
    std::shared_ptr<const Schema> reader;
    std::string doubt;
};

TEST(AvroLeniency, TakesOldNamesAndIgnoresAWrongDefault) {
    Codec old{record("my-shop.1st.Order", "{'name':'note','type':'string','default':null}")};
    EXPECT_FALSE(Schema::parse(old.source).ok());
    old.source.lenient = true;
    EXPECT_EQ(old.through("{'note':'a'}"), "{'note':'a'}");
    EXPECT_THAT(old.through("{}"), HasSubstr("has no default"));
    EXPECT_TRUE(Schema::parse({Format::kAvro, "\"my-shop.1st.Order\"", {{"old", old.source.text}}}).ok());
    EXPECT_EQ(Json::parse(R"({"a":1,"b":2,"a":3})", Json::Syntax::kLastKeyWins)->dump(), R"({"a":3,"b":2})");
}

TEST(AvroUnions, NameABranchOnlyIfItsValueWouldMeanAnother) {
    const std::string kinds =
        "[" + record("Created", field("id", "'long'")) + "," + record("Deleted", field("id", "'long'")) + "]";
    const std::string by_type = "[" + record("A", field("v", "'long'")) + "," + record("B", field("v", "'double'")) +
                                "," + record("C", field("v", "'string'")) + "]";
    const std::string wider = "[" + record("B", field("a", "'int'") + "," + field("b", "['null','int']")) + "," +
                              record("A", field("a", "'int'")) + "]";
    const std::string with_map = "['null','string',{'type':'map','values':'string'}]";
    const std::string map_first = "[{'type':'map','values':'int'}," + record("A", field("a", "'int'")) + "]";
    const std::string with_enum = "[{'type':'enum','name':'E','symbols':['A']},'string']";
    // A schema, a value in Avro's own JSON, and the same in plain JSON.
    for (const auto& [type, native, plain] :
         Rows{{kinds, "{'Created':{'id':1}}", "{'Created':{'id':1}}"},
              {kinds, "{'Deleted':{'id':1}}", "{'Deleted':{'id':1}}"},
              {by_type, "{'A':{'v':7}}", "{'v':7}"},
              {by_type, "{'B':{'v':7.0}}", "{'v':7.0}"},
              {by_type, "{'C':{'v':'7'}}", "{'v':'7'}"},
              {wider, "{'A':{'a':1}}", "{'a':1}"},
              {wider, "{'B':{'a':1,'b':null}}", "{'a':1,'b':null}"},
              {with_map, "{'string':'a'}", "'a'"},
              {with_map, "{'map':{'k':'a'}}", "{'k':'a'}"},
              {with_map, "{'map':{'map':'a'}}", "{'map':'a'}"},
              {with_map, "{'map':{'string':'a'}}", "{'map':{'string':'a'}}"},
              {map_first, "{'A':{'a':1}}", "{'a':1}"},
              {map_first, "{'map':{'a':1}}", "{'map':{'a':1}}"},
              {with_enum, "{'E':'A'}", "'A'"},
              {with_enum, "{'string':'A'}", "{'string':'A'}"},
              {with_enum, "{'string':'B'}", "'B'"},
              {"['bytes','string']", "{'string':'YQ=='}", "'YQ=='"},
              {"['bytes','string']", "{'bytes':'ÿ'}", "{'bytes':'/w=='}"},
              {"['long','bytes']", "{'bytes':'×mø'}", "'1234'"},
              {"['int','long']", "{'long':5}", "{'long':5}"},
              {"['int','long']", "{'long':5000000000}", "5000000000"},
              {"['long','double']", "{'double':5.0}", "5.0"},
              {"['float','double']", "{'float':0.5}", "{'float':0.5}"},
              {"['string','double']", "{'double':'NaN'}", "{'double':'NaN'}"},
              {"[" + money() + ",'string']", "{'string':'19.90'}", "'19.90'"},
              {"['long'," + money() + "]", "{'bytes':'d'}", "1.00"},
              {"['null'," + logical("int", "date") + "]", "{'int':1}", "'1970-01-02'"}}) {
        Codec codec{type};
        const std::string event = codec.event_of(native, Dialect::kNative).value();
        EXPECT_EQ(codec.text_of(event, Dialect::kNative), native) << type;
        EXPECT_EQ(codec.text_of(event), plain) << type;
        EXPECT_EQ(codec.through(plain, Dialect::kPlain, Dialect::kNative), native) << type;
    }
    EXPECT_THAT(Codec{kinds}.through("{'id':1}"), HasSubstr("ambiguous: it fits both Created and Deleted"));
    EXPECT_THAT(Codec{kinds}.through("{'id':1}", Dialect::kNative), HasSubstr("no branch 'id'"));
    EXPECT_THAT(
        Codec{"[{'type':'enum','name':'E','symbols':['A']},{'type':'enum','name':'F','symbols':['A']}]"}.through("'A'"),
        HasSubstr("ambiguous"));
    EXPECT_EQ(Codec{"['float','long']"}.through("16777217.0"), "16777217");
    EXPECT_EQ(Codec{"['float','long']"}.through("1.23456789E8"), "123456789");
    EXPECT_EQ(Codec{"['string','double']"}.through("NaN"), "{'double':'NaN'}");
    EXPECT_EQ(Codec{"['null'," + record("a.A", field("a", "'int'")) + "]"}.through("{'A':{'a':1}}"), "{'a':1}");

    for (const auto& [type, line, doubt] : Rows{{with_map, "{'string':'a'}", "stored as string, but also fits map"},
                                                {wider, "{'a':1}", "stored as A, but also fits B"},
                                                {"['null','bytes']", "{'bytes':'PING'}", "read as Base64"},
                                                {"['string','bytes']", "{'bytes':'PING'}", ""},
                                                {by_type, "{'v':'7'}", ""}}) {
        Codec codec{type};
        ASSERT_TRUE(codec.event_of(line));
        EXPECT_THAT(codec.doubt, HasSubstr(doubt));
        EXPECT_EQ(codec.doubt.empty(), doubt.empty()) << codec.doubt;
    }
}

TEST(AvroUnions, TakeTheNamesOfTheReader) {
    Codec codec{record("R", field("a", "'long'"))};
    codec.reader = avro_schema(
        record("R", field("a", "['int','long']") + ",{'name':'b','type':['bytes','string'],'default':'a'}"));
    EXPECT_EQ(codec.through("{'a':1}"), "{'a':{'long':1},'b':{'bytes':'YQ=='}}");
    EXPECT_EQ(codec.through("{'a':1}", Dialect::kPlain, Dialect::kNative), "{'a':{'long':1},'b':{'bytes':'a'}}");
}

TEST(AvroUnions, NestTwoHundredRecordsInLinearTime) {
    const auto tagged = [](const std::string& name, const std::string& next) {
        return record(name, field("next", next) + "," +
                                field("tag", "{'type':'enum','name':'T" + name + "','symbols':['" + name + "']}"));
    };
    Codec codec{tagged("A", "['null','A'," + tagged("B", "['null','A','B']") + "]")};
    std::string line = "null";
    for (int level = 199; level >= 0; --level) {
        line = "{'next':" + line + (level % 2 == 0 ? ",'tag':'A'}" : ",'tag':'B'}");
    }
    const std::string event = codec.event_of(line).value();
    EXPECT_EQ(codec.event_of(codec.text_of(event)).value(), event);
    EXPECT_EQ(codec.event_of(codec.text_of(event, Dialect::kNative), Dialect::kNative).value(), event);
    EXPECT_THAT(codec.through("{'next':" + line + ",'tag':'A'}"), HasSubstr("deeper than 200"));
}

TEST(AvroEvents, AreStoredOnlyIfTheyDecode) {
    for (const int count : {1000, 100'000, 400'000}) {
        std::string line = "[null";
        for (int i = 1; i < count; ++i) line += ",null";
        const std::string printed = Codec{"{'type':'array','items':'null'}"}.through(line + "]");
        EXPECT_TRUE(count < 400'000 ? printed == line + "]" : printed.starts_with("its event would not decode"));
    }
}

TEST(AvroEvents, OfTheSchemaBytesHaveNoLength) {
    Codec codec{"'bytes'"};
    EXPECT_EQ(codec.event_of("'BGFi'").value().substr(kSchemaHeaderBytes), "\4ab");
    EXPECT_EQ(codec.through("'BGFi'"), "'BGFi'");
    EXPECT_EQ(codec.through("''"), "''");
    codec.reader = avro_schema("'string'");
    EXPECT_EQ(codec.through("'hello'", Dialect::kNative), "'hello'");
    EXPECT_EQ(Codec{money()}.event_of("0.01").value().substr(kSchemaHeaderBytes), "\2\1");
}

TEST(Lines, WrapOtherValuesUnlessTheWrapperIsAValueToo) {
    const auto line_of = [](Codec codec, const std::string& value) {
        const std::string event = codec.event_of(value).value();
        const std::string line = codec.text_of(event, Dialect::kPlain, true);
        EXPECT_EQ(codec.event_of(line).value(), event) << line;
        return line;
    };
    EXPECT_EQ(line_of(Codec{"'string'"}, "'a'"), "{'value':'a'}");
    EXPECT_EQ(line_of(Codec{"['null','long']"}, "null"), "{'value':null}");
    EXPECT_EQ(line_of(Codec{"{'type':'array','items':'int'}"}, "[1]"), "{'value':[1]}");
    const Codec mixed{"['string','int',{'type':'map','values':'string'}]"};
    EXPECT_EQ(line_of(mixed, "1"), "{'value':1}");
    EXPECT_EQ(line_of(mixed, "'a'"), "'a'");
    EXPECT_EQ(line_of(mixed, "{'value':'a'}"), "{'value':'a'}");
    EXPECT_EQ(line_of(Codec{"{'type':'string'}", Format::kJson}, "'a'"), "{'value':'a'}");
    EXPECT_EQ(line_of(Codec{"{}", Format::kJson}, "'a'"), "'a'");
    EXPECT_EQ(line_of(Codec{"{}", Format::kJson}, "{'value':'a'}"), "{'value':'a'}");
    EXPECT_EQ(line_of(Codec{"{'required':['id']}", Format::kJson}, "5"), "5");
    EXPECT_THAT(Codec("{'required':['id']}", Format::kJson).through("{'value':5}"), HasSubstr("it is missing"));
    EXPECT_THAT(Codec("{}", Format::kJson).through("NaN"), HasSubstr("not JSON"));
}

TEST(AvroValues, MayHaveAnySpellingWithOneMeaning) {
    const std::string instant = logical("long", "timestamp-millis");
    const std::string local = logical("long", "local-timestamp-millis");
    const std::string date = logical("int", "date");
    for (const char* const text :
         {"2026-12-18 10:00:00+00", "2026-12-18T11:00:00.000+0100", "2026-12-18T10:00Z", "2026-12-18t10:00:00z",
          "2026-12-18T10:00:00.000000+00:00", "2026-12-18 10:00:00 UTC", "2026-12-18 05:00:00 -0500",
          "20261218T100000Z", "2026-12-18T10:53:28,0+00:53:28", "1797588000000"}) {
        EXPECT_EQ(Codec{instant}.through("'" + std::string{text} + "'"), "'2026-12-18T10:00:00.000Z'") << text;
    }
    for (const auto& [type, given, wanted] :
         Rows{{instant, "'2026-12-18T10:00:00.123456+00:00'", "too many digits after the point; round it to 3"},
              {instant, "'2026-12-18T10:00:00.000'", "it lacks a zone"},
              {instant, "'20261218100000'", "expected a time"},
              {instant, "'2026'", "expected a time"},
              {instant, "'2026-02-30T10:00Z'", "expected a time"},
              {instant, "'2026-12-18T10:00+1'", "expected a time"},
              {instant, "'2026-12-18T10:00.5Z'", "expected a time"},
              {local, "'2026-12-18 10:00'", "'2026-12-18T10:00:00.000'"},
              {local, "'2026-12-18T10:00Z'", "it has a zone"},
              {logical("int", "time-millis"), "'10:00'", "'10:00:00.000'"},
              {logical("int", "time-millis"), "'1000'", "expected a time"},
              {date, "'1969-12-18T00:00:00.000'", "'1969-12-18'"},
              {date, "'20261218'", "'2026-12-18'"},
              {date, "1797552000000", "'2026-12-18'"},
              {date, "1209600000", "'1970-01-15'"},
              {date, "-86400000", "'1969-12-31'"},
              {date, "1797552000001", "expected a date"},
              {date, "'2026-12-18T00:00+01'", "which a date would lose"},
              {"'long'", "'9007199254740993'", "9007199254740993"},
              {"'int'", "'2147483648'", "expected int"},
              {"'long'", "NaN", "expected long, found NaN"},
              {"'float'", "'1.5'", "1.5"},
              {"'double'", "'1e999'", "expected double"},
              {"{'type':'array','items':['null','boolean','double','string']}",
               "[0,null,NaN,'NaN \\' NaN',true,-Infinity,0,Infinity]",
               "[0.0,null,{'double':'NaN'},'NaN \\' NaN',true,{'double':'-Infinity'},0.0,{'double':'Infinity'}]"},
              {"{'type':'array','items':'double'}", "[NaN, NaNa]", "not JSON at byte 7"},
              {"'bytes'", "'\\\\x00ff61'", "'AP9h'"},
              {"'bytes'", "'\\\\x00\\\\xFFa'", "expected bytes in Base64"},
              {"'bytes'", "'AP9h\\nAP9h'", "'AP9hAP9h'"},
              {"'bytes'", "'hello'", "the dialect native"},
              {"{'type':'fixed','name':'U','size':16}", "'1CC3006D-39aa-46af-87ca-0a2ab2e311ee'",
               "'HMMAbTmqRq+HygoqsuMR7g=='"}}) {
        EXPECT_THAT(Codec{type}.through(given), HasSubstr(wanted)) << given;
    }
    const Instant last = instant_in("9999-12-31T23:59:59.999999999Z").value();
    EXPECT_EQ(std::pair(last.seconds, last.nanos),
              (std::pair<std::int64_t, std::int32_t>{253'402'300'799, 999'999'999}));
}

// Older versions parse the stored text too, so a default gets none of the other spellings.
TEST(AvroSchemas, KeepTheirRulesForDefaults) {
    for (const char* const rest : {"'double','default':'1.5'", "'long','default':'1'", "'double','default':NaN"}) {
        EXPECT_FALSE(
            Schema::parse({Format::kAvro, swapped(record("R", "{'name':'a','type':" + std::string{rest} + "}"))}));
    }
}

TEST(AvroSchemas, MayHaveCommentsAndShowTheLineOfAFault) {
    const std::string text =
        "/* A\n 'licence. */ {'type':'enum', // why\r\n'name':'E','doc':'a /* \\' // b','symbols':[]}//";
    EXPECT_EQ(avro_schema(text)->text(), swapped("{'type':'enum','name':'E','doc':'a /* \\' // b','symbols':[]}"));
    const auto fault = [](const char* broken) { return Schema::parse({Format::kAvro, broken}).error().detail(); };
    EXPECT_THAT(fault("/*\n*/[\n  \"int\",]"), HasSubstr("line 3, column 9"));
    EXPECT_THAT(fault("\"int\" /* no end"), HasSubstr("not JSON"));
}

TEST(AvroSchemas, RemarkOnLogicalTypesWithoutEffect) {
    for (const auto& [type, remark] : std::vector<std::pair<std::string, std::string>>{
             {"{'type':'bytes','logicalType':'decimal','precision':'10'}", "'decimal' is ignored on bytes"},
             {logical("string", "timestamp-millis"), "'timestamp-millis' is ignored on string"},
             {record("R", "{'name':'at','type':'int','logicalType':'date'}"), "the field R.at is ignored"}}) {
        EXPECT_THAT(avro_schema(type)->remarks(), ::testing::ElementsAre(HasSubstr(remark)));
    }
    EXPECT_TRUE(avro_schema("[" + money() + "," + logical("string", "uuid") + "," + logical("int", "date") + "]")
                    ->remarks()
                    .empty());
}

TEST(AvroSchemas, MeanTheSameInEverySpelling) {
    const auto meaning = [](const std::string& text) { return avro_schema(text)->meaning(false); };
    const std::string inner = "{'type':'fixed','name':'F','size':1}";
    const std::string plain = record("a.R", field("f", inner) + "," + field("g", "'F'"));
    const auto with = [](const std::string& rest) { return record("R", "{'name':'f','type':'double'" + rest + "}"); };
    for (const auto& [one, same, other] :
         Rows{{"'string'", "{'type':'string'}", "{'type':'string','avro.java.string':'String'}"},
              {plain,
               "{'type':'record','name':'R','namespace':'a','aliases':[],'fields':[" +
                   field("f", "{'type':'fixed','name':'F','namespace':'a','size':1}") + "," +
                   field("g", "{'type':'a.F'}") + "]}",
               record("b.R", field("f", inner) + "," + field("g", "'F'"))},
              {with(""), with(",'order':'ascending','aliases':[],'doc':null"), with(",'order':'descending'")},
              {with(",'aliases':['a','b']"), with(",'aliases':['b','a']"), with(",'aliases':['a']")},
              {with(",'default':0.12345678901234567890"), with(",'default':1.2345678901234568E-1"),
               with(",'default':0.1")},
              {with(",'x':{'a':1,'b':[2]}"), with(",'x':{'b':[2.0],'a':1}"), with(",'x':{'a':1,'b':['2']}")},
              {with(",'doc':'a'"), with(",'doc':'\\u0061'"), with(",'doc':'b'")},
              {"{'type':'bytes','logicalType':'decimal','precision':4}",
               "{'type':'bytes','logicalType':'decimal','precision':4,'scale':0}",
               "{'type':'bytes','logicalType':'decimal','precision':5}"},
              {"{'type':'enum','name':'a.E','aliases':['O'],'symbols':['A','B']}",
               "{'type':'enum','name':'a.E','aliases':['a.O'],'symbols':['A','B']}",
               "{'type':'enum','name':'a.E','aliases':['O'],'symbols':['A','B'],'default':'A'}"},
              {"['int','null']", "[{'type':'int'},'null']", "['null','int']"}}) {
        EXPECT_EQ(meaning(one), meaning(same));
        EXPECT_NE(meaning(one), meaning(other));
    }
    const Source split{Format::kAvro,
                       swapped(record("a.R", field("f", "'F'") + "," + field("g", "'a.F'"))),
                       {{"a.F", swapped("{'type':'fixed','name':'a.F','size':1}")}}};
    EXPECT_EQ(Schema::parse(split).value()->meaning(false), meaning(plain));
    EXPECT_EQ(avro_schema("{'x':1.50,'type':'long'}")->identity(), R"({"type":"long","x":015e-1})");
}

TEST(AvroSchemas, ConflictIfALogicalTypeChangesTheMeaning) {
    const auto conflicts = [](const std::string& writer, const std::string& reader) {
        Walk walk{kSchemaStepsMax};
        return !avro_schema(reader)->conflicts_with(*avro_schema(writer), walk).value().empty();
    };
    const std::string millis = logical("long", "timestamp-millis");
    const std::string micros = logical("long", "timestamp-micros");
    for (const auto& [one, other] :
         std::vector<std::pair<std::string, std::string>>{{"'string'", money()},
                                                          {"'bytes'", money()},
                                                          {"'bytes'", logical("bytes", "big-decimal")},
                                                          {"'long'", millis},
                                                          {"['null'," + millis + "]", "['null'," + micros + "]"},
                                                          {millis, logical("long", "local-timestamp-millis")},
                                                          {logical("int", "date"), millis}}) {
        EXPECT_TRUE(conflicts(one, other) && conflicts(other, one)) << one << other;
    }
    EXPECT_FALSE(conflicts("'string'", logical("string", "uuid")));
    EXPECT_FALSE(conflicts("'long'", logical("long", "unknown")));
    EXPECT_FALSE(conflicts(millis, "['null'," + millis + "]"));

    // A subject may have such versions already, or no rule.
    Codec time{millis};
    time.reader = avro_schema(micros);
    EXPECT_EQ(time.through("1"), "'1970-01-01T00:00:00.001Z'");
    EXPECT_THAT(time.through("1", Dialect::kPlain, Dialect::kNative), HasSubstr("logical type"));
    Codec total{"'string'"};
    total.reader = avro_schema(money());
    EXPECT_THAT(total.through("'19.90'"), HasSubstr("logical type"));
}

}  // namespace
}  // namespace millrace::schema::avro_test
