// SPDX-License-Identifier: Apache-2.0
//
// Generates the rows of the message tables in docs/protocol/wire.md from walk(), and compares them with the page.
// With WRITE_WIRE_PAGE=1 the test writes the rows into the page instead. The text between the tables is handwritten.
#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <map>
#include <sstream>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "common/wire/messages.h"

namespace millrace::wire {
namespace {

// The structs that occur only as elements of a list.
#define MR_WIRE_ELEMENTS(X) X(AttributeUpdate) X(MergedSegment) X(SegmentInfo) X(StorageChunk) X(TableEntry) X(TableKey)

std::string page_type(std::int8_t) { return "i8"; }
std::string page_type(std::int32_t) { return "i32"; }
std::string page_type(std::int64_t) { return "i64"; }
std::string page_type(bool) { return "bool"; }
std::string page_type(const WriterId&) { return "id"; }
std::string page_type(const AttributeId&) { return "id"; }
std::string page_type(const std::string&) { return "utf"; }
std::string page_type(const Bytes&) { return "blob"; }
#define MR_WIRE_ELEMENT_TYPE(name) \
    std::string page_type(const name&) { return #name; }
MR_WIRE_ELEMENTS(MR_WIRE_ELEMENT_TYPE)
#undef MR_WIRE_ELEMENT_TYPE

// Visits a default-constructed message, so the value of each field is the one that a decoder gives a missing field.
class LayoutPrinter {
public:
    bool since(int version) {
        since_ = version;
        return true;
    }
    template <class T>
    void operator()(const char* name, const T& value) {
        std::string missing;
        if constexpr (std::is_same_v<T, bool>) {
            missing = value ? "true" : "false";
        } else if constexpr (std::is_integral_v<T>) {
            missing = std::to_string(value);
        } else if constexpr (requires { value.empty(); }) {
            EXPECT_TRUE(value.empty()) << name;
            missing = "\"\"";
        }
        add(page_type(value), name, missing);
    }
    void token(const char* name, const std::string& text) { (*this)(name, text); }
    void rest(const char* name, const Bytes&) { add("rest", name); }
    void zeros(const char*, std::int32_t) { add("rest", "zeros"); }
    void event(const char* name, const Bytes&) { add("event", name); }
    template <class E>
    void list(const char* name, const std::vector<E>&, std::size_t = 0) {
        add("list of " + page_type(E{}), name, "none");
    }
    void table_key(const Bytes&, std::int64_t) {
        add("i32", "key_size");
        add("blob", "key");
        add("i64", "version");
    }
    void table_value(const Bytes&) {
        add("i32", "value_size");
        add("blob", "value");
    }
    void unused_blob() { add("blob", "unused"); }

    std::string cell() const { return fields_.empty() ? "none" : "`" + fields_ + "`"; }

private:
    void add(const std::string& type, const char* name, const std::string& missing = "") {
        const int since = std::exchange(since_, 0);
        if (!fields_.empty()) fields_ += ", ";
        if (since > 0) fields_ += "+" + std::to_string(since) + " ";
        fields_ += type + " " + name;
        if (since > 0 && !missing.empty()) fields_ += " = " + missing;
    }

    std::string fields_;
    int since_ = 0;
};

template <class T>
std::string layout_of() {
    const T value{};
    LayoutPrinter printer;
    T::walk(printer, value);
    return printer.cell();
}

std::string sender_cell(Sender sender) {
    switch (sender) {
        case Sender::kClient:
            return "client";
        case Sender::kServer:
            return "server";
        case Sender::kBoth:
            return "both";
        case Sender::kNested:
            return "client, nested";
    }
    return "";
}

// Maps the name of each message and list element to its row.
using Rows = std::map<std::string, std::string>;

Rows generated_rows() {
    Rows rows;
#define MR_WIRE_MESSAGE_ROW(name, code, sender) \
    rows[#name] = "| " #name " | " #code " | " + sender_cell(Sender::sender) + " | " + layout_of<name>() + " |";
    MR_WIRE_MESSAGES(MR_WIRE_MESSAGE_ROW)
#undef MR_WIRE_MESSAGE_ROW
#define MR_WIRE_ELEMENT_ROW(name) rows[#name] = "| " #name " | " + layout_of<name>() + " |";
    MR_WIRE_ELEMENTS(MR_WIRE_ELEMENT_ROW)
#undef MR_WIRE_ELEMENT_ROW
    return rows;
}

struct Regenerated {
    std::string page;
    std::vector<std::string> problems;  // an author must fix these by adding or removing a row
};

// Replaces each row of a table whose last column is "fields" with the generated row of the name in its first cell.
Regenerated regenerate(const std::string& page, Rows rows) {
    Regenerated result;
    std::istringstream lines{page};
    bool in_table = false;
    for (std::string line; std::getline(lines, line); result.page += line + "\n") {
        if (line.ends_with("| fields |") || !line.starts_with("|")) {
            in_table = line.starts_with("|");
        } else if (in_table && line.starts_with("| ")) {
            const std::string name = line.substr(2, line.find(' ', 2) - 2);
            if (auto row = rows.extract(name))
                line = row.mapped();
            else
                result.problems.push_back(name + " is unknown or listed twice");
        }
    }
    for (const auto& [name, row] : rows) result.problems.push_back(name + " is missing");
    return result;
}

TEST(WirePage, HasTheGeneratedRowOfEveryMessage) {
    std::ostringstream page;
    ASSERT_TRUE(page << std::ifstream{MILLRACE_WIRE_PAGE}.rdbuf()) << "cannot read " MILLRACE_WIRE_PAGE;
    const Regenerated result = regenerate(page.str(), generated_rows());
    EXPECT_EQ(result.problems, std::vector<std::string>{}) << "for a new message, add the row `| Name |` to a table";
    if (std::getenv("WRITE_WIRE_PAGE") != nullptr)
        ASSERT_TRUE(std::ofstream{MILLRACE_WIRE_PAGE} << result.page << std::flush);
    else
        EXPECT_EQ(page.str(), result.page) << "run this test with WRITE_WIRE_PAGE=1";
}

TEST(WirePage, RewritesStaleRowsAndReportsWrongNames) {
    const Rows rows{{"A", "| A | new |"}, {"B", "| B | new |"}};
    const Regenerated result =
        regenerate("| x | fields |\n|---|---|\n| A | old |\n| A |\n| C |\n\n| B | text |\n", rows);
    EXPECT_EQ(result.page, "| x | fields |\n|---|---|\n| A | new |\n| A |\n| C |\n\n| B | text |\n");
    EXPECT_EQ(result.problems, (std::vector<std::string>{"A is unknown or listed twice", "C is unknown or listed twice",
                                                         "B is missing"}));
}

}  // namespace
}  // namespace millrace::wire
