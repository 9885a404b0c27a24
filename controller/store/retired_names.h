// SPDX-License-Identifier: Apache-2.0
//
// The segment numbers that deleted streams have used, for all names of one bucket. A new stream continues after them,
// so that neither an old position nor a delayed request fits it. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/model/segment_name.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::store {

class RetiredNames {
public:
    // The bucket remembers this many names singly. The others share one number.
    static constexpr int kListedMax = 64;
    // A new stream needs numbers of its own. So no name continues after a number above kOwnNumberMax, and none above
    // kSharedNumberMax affects other names.
    static constexpr std::uint32_t kSharedNumberMax = 1'000'000'000;
    static constexpr std::uint32_t kOwnNumberMax = 1'500'000'000;

    // An empty value means that no name has retired. Errors: kCorrupt, kUnsupported.
    static Result<RetiredNames> parse(const std::string& path, const std::string& value);
    std::string encode() const;

    // Returns nothing if the name is not listed.
    std::optional<std::uint32_t> own_next_number(const StreamName& name) const;
    // The first segment number of a new stream. `noted` comes from a records::RetiredStreamRecord, if the name has one.
    std::uint32_t first_number(const StreamName& name, std::uint32_t noted = 0) const;
    void retire(const StreamName& name, std::uint32_t next_number);

private:
    records::RetiredNamesRecord record_;
};

}  // namespace millrace::controller::store
