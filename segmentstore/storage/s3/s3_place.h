// SPDX-License-Identifier: Apache-2.0
//
// s3://BUCKET/PREFIX, or s3://PROFILE@BUCKET/PREFIX. Pure.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace::storage::s3 {

struct Place {
    static constexpr std::string_view kScheme = "s3://";

    std::string bucket;
    std::string prefix;        // empty, or ends with '/'
    std::string profile = {};  // in AWS's files; empty: the variables decide

    // kInvalidArgument.
    static Result<Place> parse(std::string_view text);
    std::string to_string() const;
};

}  // namespace millrace::storage::s3
