// SPDX-License-Identifier: Apache-2.0
//
// The option --json-dialect of `write --schema` and `read --decode`.
#pragma once

#include <string>

#include <CLI/CLI.hpp>

#include "common/schema/schema.h"

namespace millrace::cli {

inline CLI::Option* add_dialect_option(CLI::App& command, schema::Dialect& dialect, const std::string& about) {
    const auto set = [&dialect](const std::string& name) {
        dialect = name == "native" ? schema::Dialect::kNative : schema::Dialect::kPlain;
    };
    return command
        .add_option_function<std::string>("--json-dialect", set,
                                          about + "; native is that of Avro's or Protobuf's own libraries")
        ->check(CLI::IsMember({"plain", "native"}).description(""))
        ->type_name("plain|native")
        ->default_str("plain");
}

}  // namespace millrace::cli
