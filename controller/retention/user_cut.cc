// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/user_cut.h"

#include <algorithm>

namespace millrace::controller::retention {

Task<Result<void>> plan_user_cut(PartitionCuts& topic, const stream::Cut& cut, std::int64_t time_ms,
                                 records::StreamRecord& record) {
    const bool has_time = time_ms > record.created_ms();
    const auto take = [&](std::size_t index) -> Task<Result<void>> {
        MR_CO_TRY(const std::int64_t stable, co_await topic.ask(index, Query::Kind::kStable));
        MR_CO_TRY(std::int64_t offset, co_await topic.offset_at(index, cut, stable));
        // Cleaned records all lie before one position, so only their time can tell that they may go.
        if (has_time && offset == topic.record_of(index).first_offset()) {
            MR_CO_TRY(const std::int64_t old, co_await topic.ask(index, Query::Kind::kStoredBefore, time_ms));
            offset = std::max(offset, std::min(old, stable));
        }
        topic.hold(index, cut);
        co_return co_await topic.take(index, offset);
    };
    MR_CO_TRY_VOID(co_await topic.for_each(take));
    co_return co_await topic.plan(record);
}

}  // namespace millrace::controller::retention
