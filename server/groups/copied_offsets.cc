// SPDX-License-Identifier: Apache-2.0
//
// Stores the offsets that a mirror copies from its source's groups (docs/formats/copies.md#topics).
#include <algorithm>

#include "common/base/text.h"
#include "proto/controller/methods.h"
#include "proto/controller/ticket.h"
#include "proto/records/copy_calls.pb.h"
#include "server/groups/group_admin.h"

namespace millrace::kafka::group_service {
namespace {

constexpr std::chrono::seconds kDescribeCopyLimit{10};

bool has_own_offsets(const groups::Group& group, std::uint64_t topic_id) {
    const auto topic = group.offsets().find(topic_id);
    return topic != group.offsets().end() && std::ranges::any_of(topic->second.partitions, [](const auto& one) {
               return one.second.leader_epoch != groups::kCopiedEpoch;
           });
}

}  // namespace

GroupAdmin::Answer GroupAdmin::copy_offsets(Request request) {
    const Deadline deadline = Deadline::after(shared_.main.clock, kDescribeCopyLimit);
    const auto asked = std::exchange(*request.mutable_topics(), {});
    for (const auto& topic : asked) {
        records::CopyRequest question;
        question.set_scope(request.scope());
        question.set_stream(stream_of_topic(topic.name()));
        const auto copy = co_await shared_.control.call(proto::kDescribeCopyMethod, question, deadline);
        if (!copy && !copy.error().is(ErrorCode::kNotFound)) co_return copy.error();
        // A second mirror may not know yet that the copy is finished.
        if (copy && !copy->finished() && copy->topic() == topic.name() && copy->id() == topic.id())
            *request.add_topics() = topic;
    }
    if (request.topics().empty()) co_return records::KafkaGroups{};
    co_return co_await ask_owner(std::move(request));
}

Task<Result<records::KafkaGroups>> LocalGroups::store_copied(records::KafkaGroupsRequest request) {
    std::vector<std::string> kept;  // the topics in which the group runs here
    Once once{request.ticket(), true, request.dry_run()};
    const auto step = [&](groups::Group& group, const groups::Context& context) {
        kept.clear();
        std::vector<groups::OffsetEdit> edits;
        for (const auto& topic : request.topics()) {
            if (group.size() > 0 || group.type() == groups::GroupType::kShare || has_own_offsets(group, topic.id())) {
                kept.push_back(topic.name());
                continue;
            }
            for (const auto& one : topic.partitions()) {
                if (one.index() >= 0 && one.index() < kMaxPartitions && one.offset() >= 0)
                    edits.push_back({topic.name(),
                                     {topic.id(), one.index()},
                                     {one.offset(), groups::kCopiedEpoch, one.metadata()}});
            }
        }
        if (edits.empty() || once.is_repeat) return Code::kNone;
        if (const Code code = group.commit({}, edits, context); code != Code::kNone) return code;
        const auto refused = std::ranges::find_if(edits, [](const auto& edit) { return edit.code != Code::kNone; });
        return refused != edits.end() ? refused->code : Code::kNone;
    };
    MR_CO_TRY_VOID(co_await run({request.scope(), request.group()}, RequestKind::kAdds, step, &once));
    records::KafkaGroups reply;
    if (!kept.empty()) {
        reply.add_troubles("the group " + printable_id(request.group()) +
                           " runs on the target, so it keeps its own offsets in " + join(kept, ", "));
    }
    co_return reply;
}

}  // namespace millrace::kafka::group_service
