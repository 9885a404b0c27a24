// SPDX-License-Identifier: Apache-2.0
//
// The names that a mirror copies, and the names of their copies. A value; any thread.
#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/model/segment_name.h"

namespace re2 {
class RE2;
}

namespace millrace::mirror {

class Patterns {
public:
    // `streams` are SCOPE/STREAM with a shell's wildcards, and `topics` are regular expressions. An empty `into` keeps
    // the source's scopes. kInvalidArgument names the fault.
    static Result<Patterns> of(const std::vector<std::string>& streams, const std::vector<std::string>& topics,
                               std::string into);

    // No wildcard matches an internal name.
    bool has_scope(const std::string& scope) const;
    bool has_stream(const StreamName& stream) const;
    // Whether a pattern without wildcards matches.
    bool names(const StreamName& stream) const { return std::ranges::count(streams_, stream) > 0; }
    bool has_topic(const std::string& topic) const;
    // The scopes that the patterns name. Empty if one has a wildcard, so that the caller must list them.
    std::vector<std::string> named_scopes() const;

    const std::string& into() const { return into_; }
    const std::string& scope_of_copy(const std::string& scope) const { return into_.empty() ? scope : into_; }
    StreamName copy_of(const StreamName& stream) const { return {scope_of_copy(stream.scope), stream.stream}; }

private:
    std::vector<StreamName> streams_;
    std::vector<std::shared_ptr<const re2::RE2>> topics_;
    std::string into_;
};

}  // namespace millrace::mirror
