// SPDX-License-Identifier: Apache-2.0
//
// Fuzzes the parsers of the limits file and of the usage reports that nodes exchange.
#include "common/limits/limits_file.h"
#include "common/limits/usage.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"

namespace millrace::fuzz {

void limits_file(ByteView input) {
    using enum limits::Limit;
    const ByteBuffer own = own_buffer(input);
    const auto file = limits::parse_limits_file(as_text(own.view()));
    if (!file) {
        MR_CHECK(file.error().is(ErrorCode::kInvalidArgument) && file.error().detail().starts_with("line "));
        return;
    }
    // A rate of 0 would delay a request for ever.
    const auto has_rates = [](const limits::ScopeLimits& of) {
        return of[kRequests] > 0 && of[kWrite] > 0 && of[kRead] > 0;
    };
    MR_CHECK(has_rates(file->others) && !file->scopes.contains("*"));
    for (const auto& [scope, of] : file->scopes) MR_CHECK(has_rates(of) && scope.find('/') == std::string::npos);
}

void usage_report(ByteView input) {
    const ByteBuffer own = own_buffer(input);
    const auto usage = limits::decode_usage(as_text(own.view()));
    if (!usage) {
        MR_CHECK(usage.error().is(ErrorCode::kCorrupt) || usage.error().is(ErrorCode::kUnsupported));
        return;
    }
    const std::string again = limits::encode(*usage);
    MR_CHECK(again.size() == input.size() && limits::decode_usage(again).value() == *usage);

    // A repeated report replaces the earlier one, so nothing counts twice.
    limits::UsageBoard board;
    for (int i = 0; i < 2; ++i) MR_CHECK(board.share(*usage, {}) == limits::Usage{});
    MR_CHECK(board.share({}, {}) == (usage->containers.empty() ? limits::Usage{} : *usage));
}

}  // namespace millrace::fuzz
