// SPDX-License-Identifier: Apache-2.0
//
// tests/system/schemas/tools_test.py compares the validation with the library jsonschema.
#include <algorithm>
#include <array>
#include <map>
#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/testing/scale.h"
#include "common/base/text.h"
#include "common/schema/json_documents.h"
#include "common/schema/test_trial.h"

namespace millrace::schema::json_schema_test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using Rows = std::vector<std::array<std::string, 3>>;

// The texts of these tests have ' for ".
std::string json(std::string text) {
    std::ranges::replace(text, '\'', '"');
    return text;
}

Trial schema_of(const std::string& text, std::vector<Source::Import> imports = {}) {
    for (Source::Import& import : imports) import.text = json(import.text);
    return Trial{{Format::kJson, json(text), std::move(imports)}};
}

void expect_verdicts(const Trial& trial, const std::string& good, const std::string& bad) {
    const std::string about = trial.schema->text().substr(0, 200);
    const Result<std::string> taken = trial.body(json(good));
    EXPECT_TRUE(taken) << about << ": " << taken.error().detail();
    const Result<std::string> refused = trial.body(json(bad));
    EXPECT_TRUE(!refused && refused.error().is(ErrorCode::kInvalidArgument)) << about;
    EXPECT_THAT(trial.schema->remarks(), ElementsAre()) << about;
}

TEST(JsonSchemaRefs, ResolveLikeUris) {
    for (const auto& [base, reference, whole] : Rows{{"http://a/b/c/d?q", "../g", "http://a/b/g"},
                                                     {"http://a/b/c/d", "./g/", "http://a/b/c/g/"},
                                                     {"http://a/b/c/d", "../../../g", "http://a/g"},
                                                     {"http://a/b", "//h/g", "http://h/g"},
                                                     {"http://a/b/c", "/g?x/y", "http://a/g?x/y"},
                                                     {"http://a", "g", "http://a/g"},
                                                     {"http://a/b", "urn:x:y", "urn:x:y"},
                                                     {"a/b.json", "../../c.json", "../c.json"}}) {
        EXPECT_EQ(jsonschema::resolved_uri(base, reference), whole);
    }
    const std::string number = "{'type':'number'}";
    for (const auto& [id, reference, name] : Rows{{"https://e.com/s/o.json", "a.json", "https://e.com/s/a.json"},
                                                  {"https://e.com/s/o.json", "https://e.com/s/a.json", "a.json"},
                                                  {"https://e.com/s/o.json", "a.json", "a.json"},
                                                  {"", "./a.json", "a.json"},
                                                  {"", "a.json#", "./a.json"}}) {
        expect_verdicts(schema_of("{'$id':'" + id + "','$ref':'" + reference + "'}", {{name, number}}), "1", "'a'");
    }
    const std::string draft7 = "'$schema':'http://json-schema.org/draft-07/schema#',";
    for (const auto& [schema, good, bad] :
         Rows{{"{'$id':'http://e/o.json#','type':'array','items':{'$ref':'o.json'}}", "[[]]", "[1]"},
              {"{'$ref':'urn:a','$defs':{'a':{'$id':'urn:a','$ref':'urn:b'},'b':{'$id':'urn:b','type':'null'}}}",
               "null", "1"},
              {"{'$defs':{'c':{'type':'string'}},'items':{'$id':'i','$defs':{'c':" + number + "},'$ref':'#/$defs/c'}}",
               "[1]", "['a']"},
              {"{'$defs':{'n':" + number + "},'$ref':'#/$defs/n','minimum':1}", "1", "-5"},
              {"{" + draft7 + "'$defs':{'n':" + number + "},'$ref':'#/$defs/n','minimum':1}", "-5", "'a'"},
              {"{'$ref':'http://json-schema.org/draft-07/schema#'}", "{'minLength':1}", "{'not':{'minLength':-1}}"}}) {
        expect_verdicts(schema_of(schema), good, bad);
    }
}

TEST(JsonSchemaRefs, KeepSchemasThatARegistryMayHold) {
    const Trial outer = schema_of("{'$defs':{'n':{'type':'number'}},'items':{'$id':'http://e/i','$ref':'#/$defs/n'}}");
    EXPECT_TRUE(outer.body("[1]"));
    EXPECT_FALSE(outer.body("[null]"));
    EXPECT_THAT(outer.schema->remarks(), ElementsAre(HasSubstr("points at nothing")));
    const Trial broken = schema_of("{'unevaluatedProperties':{'multipleOf':0}}");
    EXPECT_TRUE(broken.body(json("{'a':1}")).error().is(ErrorCode::kUnsupported));
    EXPECT_EQ(broken.conflict_with(schema_of(broken.schema->text())), "");
}

TEST(JsonSchemaPatterns, FollowEcmaScript) {
    for (const auto& [pattern, good, bad] :
         Rows{{R"(^[A-Za-z\u00C0-\u017F ]+$)", "Zoë", "Zo1"},
              {R"(^\p{L}{1,20}$)", repeated(20, "ë"), repeated(21, "ë")},
              {R"(^\p{Lu}\p{Letter}{1,60} \p{Script=Greek}$)", "Zoë α", "zoë α"},
              {R"(^\p{L}+$)", repeated(20'000, "ë"), "ë1"},
              {"^.{1,1000}$", repeated(1000, "0"), repeated(1001, "0")},
              {R"(^[\s\S]{2,65535}$)", repeated(65'535, "0"), "0"},
              {"^a:.{1500,2000}$", "a:" + repeated(2000, "0"), "a:" + repeated(1499, "0")},
              {"^(ab){1001,}$", repeated(1002, "ab"), repeated(1000, "ab")},
              {R"(^\S+$)", "a", R"(a\u00a0)"},
              {R"(^[\w-\s]+$)", R"(a-\ufeff)", "a!"},
              {R"(^(?<year>\d{4})\cJ\uD83D\uDE00\u{41}$)", R"(2026\n😀A)", "2026"},
              {"^a[^]*b.$", R"(a\nbc)", R"(ab\r)"},
              {"^[^]]{2}[[:alpha:]]a{,$", "12aa{,", "1]aa{,"},
              {"(?is)^a.$", R"(A\n)", "b1"}}) {
        std::string quoted;
        append_string(quoted, pattern);
        expect_verdicts(schema_of("{'pattern':" + quoted + "}"), "'" + good + "'", "'" + bad + "'");
    }
}

TEST(JsonSchemaPatterns, StopOnlyTheEventsThatNeedThem) {
    const Trial trial = schema_of("{'properties':{'v':{'not':{'pattern':'^(?!a)'}},'w':{'$dynamicRef':'#x'}}}");
    EXPECT_THAT(trial.schema->remarks(), ElementsAre(HasSubstr("$dynamicRef"), HasSubstr("looks ahead")));
    EXPECT_TRUE(trial.body(json("{'u':'a'}")));
    for (const char* const value : {"{'v':'a'}", "{'w':1}"}) {
        EXPECT_TRUE(trial.body(json(value)).error().is(ErrorCode::kUnsupported));
    }
}

TEST(JsonSchemaValues, KnowWhatIsUnevaluated) {
    for (const auto& [keywords, good, bad] :
         Rows{{"'allOf':[{'properties':{'a':true}}]", "{'a':1}", "{'a':1,'b':1}"},
              {"'anyOf':[true,{'properties':{'a':{'const':1}}}]", "{'a':1}", "{'a':2}"},
              {"'if':{'required':['a'],'properties':{'a':true}},'then':{'properties':{'b':true}}", "{'a':1,'b':1}",
               "{'b':1}"},
              {"'prefixItems':[true],'contains':{'const':2}", "[1,2]", "[1,2,3]"}}) {
        expect_verdicts(schema_of("{" + keywords + ",'unevaluatedProperties':false,'unevaluatedItems':false}"), good,
                        bad);
    }
}

std::string tagged(const std::string& kind, const std::string& more = "") {
    return "{'type':'object','required':['k'],'additionalProperties':false,'properties':{'k':{'const':'" + kind + "'}" +
           more + "}}";
}

TEST(JsonSchemaRules, CheckEachKeywordOrNameIt) {
    const std::string text = "{'properties':{'a':{'type':'string'}}}";
    const std::string number = "{'properties':{'a':{'type':'integer'}}}";
    const std::string by_ref = "{'allOf':[{'$ref':'#/$defs/d'}],'$defs':{'d':";
    const std::string closed = "{'unevaluatedProperties':false,";
    const std::string either = "'oneOf':[" + text + ",{'required':['b']}]";
    for (const auto& [writer, reader, reason] :
         Rows{{"{'allOf':[" + text + "]}", "{'allOf':[" + number + "]}", "field a"},
              {by_ref + text + "}}", by_ref + number + "}}", "field a"},
              {by_ref + text + "}}", text, ""},
              {"{'$ref':'#/$defs/d','$defs':{'d':{}}}", "{'$ref':'#/$defs/d','$defs':{'d':{}},'minimum':1}", "minimum"},
              {"{'patternProperties':{'a':{'type':'string'}}}", "{'patternProperties':{'a':{'type':'null'}}}",
               "patternProperties"},
              {"{'additionalProperties':false,'patternProperties':{'^a':{'type':'null'}}}",
               "{'additionalProperties':false,'patternProperties':{'^a':{'type':'null'},'^b':{'type':'string'}}}", ""},
              {"{}", "{'not':{'const':1}}", "'not'"},
              {"{'not':{'enum':[1,2]}}", "{'not':{'const':1}}", ""},
              {"{}", "{'dependencies':{'a':['b']}}", "dependencies"},
              {"{'dependentRequired':{'a':['b','c']}}", "{'dependentRequired':{'a':['b']}}", ""},
              {"{}", "{'dependentRequired':{'a':['b']}}", "dependentRequired"},
              {"{}", "{'dependentSchemas':{'a':" + text + "}}", "dependentSchemas"},
              {"{'contains':true}", "{'contains':true,'minContains':2}", "minContains"},
              {"{'contains':true}", "{'contains':true,'maxContains':2}", "maxContains"},
              {"{}", "{'propertyNames':{'maxLength':2}}", "propertyNames"},
              {"{'type':'string'}", "{'type':'string','format':'email'}", "format"},
              {"{'pattern':'(?=a)','maxLength':1}", "{'pattern':'(?=a)','maxLength':2}", ""},
              {"{'if':" + text + ",'then':{'minProperties':2}}", "{'if':" + text + ",'then':{'minProperties':1}}", ""},
              {"{'if':" + text + ",'then':{'minProperties':1}}", "{'if':" + text + ",'then':{'minProperties':2}}",
               "'then'"},
              {closed + "'allOf':[" + text + "]}",
               closed + "'allOf':[" + text + "],'properties':{'n':{'type':'null'}}}", ""},
              {closed + either + "}", closed + either + ",'properties':{'n':{'type':'null'}}}", ""},
              {closed + "'allOf':[" + text + "]}", closed + "'title':'t'}", "unevaluatedProperties"},
              {"{}", "{'unevaluatedItems':false}", "unevaluatedItems"},
              {"{'allOf':[" + text + "]}", "{'anyOf':[" + text + "," + number + "]}", ""},
              {"{'oneOf':[{'type':'integer'}]}", "{'oneOf':[{'type':'integer'},{'type':'number'}]}", "two branches"},
              {"{'oneOf':[" + tagged("a") + "," + tagged("b") + "]}",
               "{'oneOf':[" + tagged("c") + "," + tagged("b", ",'n':true") + "," + tagged("a", ",'n':true") + "]}", ""},
              {"{'$dynamicRef':'#a','$defs':{'a':true}}", "{'$dynamicRef':'#a','$defs':{'a':false}}", "$dynamicRef"}}) {
        const std::string found = schema_of(reader).conflict_with(schema_of(writer));
        EXPECT_TRUE(reason.empty() ? found.empty() : found.find(reason) != found.npos) << reader << ": " << found;
    }
}

TEST(JsonSchemaRules, FitLargeSchemas) {
    std::vector<std::string> kinds;
    std::vector<std::string> codes;
    for (int i = 0; i < 100; ++i) kinds.push_back(tagged(std::to_string(i), ",'id':{'type':'string'}"));
    for (int i = 0; i < 10'000; ++i) codes.push_back(std::to_string(i));
    const auto both = [&] {
        return schema_of("{'items':{'enum':[" + join(codes, ",") + "]},'additionalProperties':{'oneOf':[" +
                         join(kinds, ",") + "]}}");
    };
    const Trial writer = both();
    kinds[50] = tagged("50", ",'id':true");
    kinds.push_back(tagged("new"));
    codes.push_back("-1");
    EXPECT_EQ(both().conflict_with(writer), "");
}

// Makes small schemas and values. Two makers with one seed agree, except at the choices that `noise` picks.
struct Maker {
    std::size_t below(std::size_t count) {
        const std::size_t choice = dice() % count;
        return noise != nullptr && (*noise)() % 12 == 0 ? (*noise)() % count : choice;
    }
    Maker fork() { return {std::mt19937(dice()), noise}; }
    std::string pick(const std::vector<std::string>& texts) { return texts[below(texts.size())]; }

    std::string value(int depth) {
        const std::size_t kind = depth > 0 ? below(3) : 0;
        if (kind == 0) return pick({"null", "true", "0", "1", "2", "1.5", "''", "'a'", "'bb'"});
        std::vector<std::string> parts;
        for (const std::string key : {"'a':", "'ab':", "'b':"}) {
            if (below(2) == 0) parts.push_back((kind == 1 ? key : "") + value(depth - 1));
        }
        return (kind == 1 ? "{" : "[") + join(parts, ",") + (kind == 1 ? "}" : "]");
    }

    // A schema may refer to the root only for a part of the value.
    std::string schema(int depth, bool inside) {
        if (depth == 0)
            return pick({"true", "false", "{'type':'integer'}", "{'const':1}", inside ? "{'$ref':'#'}" : "{}"});
        std::map<std::string, std::string> keywords;
        for (int i = 0; i < 3; ++i) keywords.insert(fork().keyword(depth, inside));
        std::vector<std::string> parts;
        for (const auto& [key, rule] : keywords) parts.push_back("'" + key + "':" + rule);
        return "{" + join(parts, ",") + "}";
    }

    std::pair<std::string, std::string> keyword(int depth, bool inside) {
        const auto inner = [&](bool part) { return fork().schema(static_cast<int>(below(2)) * (depth - 1), part); };
        switch (below(12)) {
            case 0:
                return {"type", pick({"'object'", "'array'", "['integer','object']", "['number','string']"})};
            case 1:
                return {pick({"minimum", "maxLength", "minItems", "maxItems", "maxProperties", "minContains",
                              "maxContains"}),
                        pick({"0", "1", "2"})};
            case 2:
                return {"required", pick({"['a']", "['b']", "['a','b']"})};
            case 3:
                return {pick({"items", "contains", "additionalProperties", "propertyNames"}), inner(true)};
            case 4:
                return {pick({"unevaluatedProperties", "unevaluatedItems"}), inner(true)};
            case 5:
                return {pick({"not", "if", "if", "then", "else"}), inner(inside)};
            case 6:
            case 7:
                return {pick({"allOf", "anyOf", "oneOf", "prefixItems"}),
                        "[" + inner(inside) + "," + inner(inside) + "]"};
            case 8:
                return {"patternProperties", "{" + pick({"'^a'", "'b'", "'^b'"}) + ":" + inner(true) + "}"};
            case 9:
                return {"dependencies", "{'a':" + pick({"['b']", inner(inside)}) + "}"};
            default:
                return {"properties", "{" + pick({"'a'", "'b'"}) + ":" + inner(true) + "}"};
        }
    }

    std::mt19937 dice;
    std::mt19937* noise = nullptr;
};

// Goal: no change passes while a value shows that it breaks readers. Method: try many values on each pair that passes.
TEST(JsonSchemaRules, NeverPassAChangeThatAValueRefutes) {
    std::vector<Json> values;
    for (Maker maker{std::mt19937{1}}; values.size() < 150;)
        values.push_back(Json::parse(json(maker.value(2))).value());
    const unsigned seeds = at_scale(600U);
    unsigned passed = 0;
    for (unsigned seed = 0; seed < seeds; ++seed) {
        std::mt19937 noise{~seed};
        const std::string before = Maker{std::mt19937{seed}}.schema(3, false);
        const std::string after = Maker{std::mt19937{seed}, &noise}.schema(3, false);
        const Trial writer = schema_of(before);
        const Trial reader = schema_of(after);
        ASSERT_EQ(schema_of(before).conflict_with(writer), "") << before;
        if (before == after || !reader.conflict_with(writer).empty()) continue;
        ++passed;
        for (const Json& value : values) {
            std::string out;
            ASSERT_TRUE(!writer.schema->encode(value, "", out) || reader.schema->encode(value, "", out))
                << "seed " << seed << ": " << value.dump() << " fits " << before << " but not " << after;
        }
    }
    EXPECT_GT(passed, seeds / 20);
}

}  // namespace
}  // namespace millrace::schema::json_schema_test
