// SPDX-License-Identifier: Apache-2.0
//
// Adds to an account what belongs to the matched streams, and what a mirror of streams does not copy.
// Thread rule: executor-confined. Lifetime: the references outlive every call.
#pragma once

#include "cli/mirror/patterns.h"
#include "cli/mirror/source.h"

namespace millrace::mirror {

class LeftBehind {
public:
    LeftBehind(client::ClientCore& source, const Context& context, const Patterns& patterns, Account& account)
        : source_{source}, context_{context}, patterns_{patterns}, account_{account} {}

    // Adds the scope's tables that the patterns match, and the schemas of matching streams that the target lacks.
    Task<Result<void>> add_scope(std::string scope, std::vector<std::string> streams);
    // The topic counts only as a remark if the target has another mirror's copy of it.
    Task<Result<void>> add_topic(StreamName topic, std::string sentence);

private:
    client::ClientCore& source_;
    const Context& context_;
    const Patterns& patterns_;
    Account& account_;
};

}  // namespace millrace::mirror
