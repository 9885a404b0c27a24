// SPDX-License-Identifier: Apache-2.0
//
// Parses the tables in the protocol documentation, so that tests know which messages, fields and enum values a page
// lists. Any thread.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace millrace::proto::testing {

// "name 3: repeated Type (one of)"
struct PageField {
    std::string name;
    int number = 0;
    std::string type;  // as on the page: "int64", "map<int64,int64>", "Status"
    bool repeated = false;
    bool one_of = false;
};

struct PageMethod {
    std::string name, request, reply, needs, token;
};

struct Page {
    std::map<std::string, std::vector<PageField>> messages;  // keyed by nested name, such as "A.B"
    std::map<std::string, std::map<std::string, int>> enums;
    std::vector<PageMethod> methods;
    std::vector<std::pair<std::string, std::string>> examples;  // (message name, hex digits) pairs
    std::vector<std::string> mistakes;                          // lines that cannot be parsed
};

// Reads a whole file from the source tree. Returns an empty string on failure.
std::string read_source(const std::string& path);
Page parse_page(std::string_view text);

}  // namespace millrace::proto::testing
