// SPDX-License-Identifier: Apache-2.0
#include "client/streams/segment_questions.h"

#include <utility>

#include "client/segment/retry.h"
#include "common/base/binary.h"
#include "common/model/topic.h"
#include "common/runtime/at_once.h"
#include "common/wire/event.h"
#include "common/wire/segment_list.h"

namespace millrace::client {

namespace {

constexpr std::size_t kQuestionsAtOnce = 64;

Error missing_segment(const StreamName& stream, SegmentId segment) {
    return {ErrorCode::kNotFound, "segment " + segment_name(stream, segment) + " does not exist"};
}

}  // namespace

Task<Result<wire::Message>> SegmentQuestions::ask(StreamName stream, SegmentId segment, std::string doing,
                                                  std::function<wire::Message(wire::RequestId)> make, Bytes suffix) {
    constexpr std::chrono::seconds kSingleAttempt{5};
    const bool once = callers_retry_ != nullptr;
    Retry own{clock_, max_wait_, max_wait_, kFailoverAllowance};
    Retry& retry = once ? *callers_retry_ : own;
    while (true) {
        retry.trying();
        auto reply =
            co_await pool_.call(stream, segment, make, retry, once ? kSingleAttempt : max_wait_ + kFailoverAllowance,
                                Permission::kRead, suffix);
        Error error{ErrorCode::kInternal, ""};
        if (!reply) {
            error = std::move(reply).error();
        } else if (std::holds_alternative<wire::NoSuchSegment>(*reply)) {
            co_return missing_segment(stream, segment);
        } else if (const auto* refused = std::get_if<wire::ErrorMessage>(&*reply)) {
            if (refused->message.starts_with(to_string(ErrorCode::kTruncated))) co_return std::move(*reply);
            if (auto lost = lost_bytes(refused->message)) co_return std::move(*lost).while_doing(doing);
            error = Error{ErrorCode::kInternal, refused->message};
        } else if (const auto* read = std::get_if<wire::SegmentRead>(&*reply);
                   read != nullptr && read->data.empty() && !read->end_of_segment) {
            // A store answers without bytes while it shuts down or cannot reach its bookies.
            error = Error{ErrorCode::kUnavailable, "the segment store cannot read these bytes now"};
            retry.failover_seen();
        } else {
            co_return std::move(*reply);
        }
        if (once) co_return std::move(error).while_doing(doing);
        MR_CO_TRY(const auto wait, retry.failed(std::move(error), doing));
        co_await sleep_for(clock_, wait);
    }
}

Task<Result<wire::StreamSegmentInfo>> SegmentQuestions::info(StreamName stream, SegmentId segment) {
    const std::string name = segment_name(stream, segment);
    const std::string doing = "asking for segment " + name;
    auto make = [name](wire::RequestId id) -> wire::Message { return wire::GetStreamSegmentInfo{id, name, ""}; };
    MR_CO_TRY(const wire::Message reply, co_await ask(std::move(stream), segment, doing, std::move(make)));
    if (const auto* info = std::get_if<wire::StreamSegmentInfo>(&reply)) co_return *info;
    co_return Error{ErrorCode::kBadRequest, doing + ": the reply has an unexpected type"};
}

// A store answers for those of the listed segments that it serves. So the segments with unknown stores need no lookups:
// the store of the first one is asked about all, and then the store of the first one that is left.
Task<Result<std::map<SegmentId, wire::SegmentInfo>>> SegmentQuestions::ask_stores(StreamName stream,
                                                                                  std::vector<SegmentId> segments) {
    std::ranges::sort(segments);
    std::map<std::string, std::vector<SegmentId>> by_store;
    for (const SegmentId segment : segments) {
        const std::optional<Endpoint> store = pool_.known_store(stream, segment);
        by_store[store ? store->to_string() : ""].push_back(segment);
    }
    std::vector<std::vector<SegmentId>> lists;
    for (auto& [store, list] : by_store) lists.push_back(std::move(list));
    std::map<SegmentId, wire::SegmentInfo> found;
    const auto ask_about = [&](std::size_t i) -> Task<Result<void>> {
        for (std::vector<SegmentId>& left = lists[i]; left.size() > 1;) {
            const SegmentId first = left.front();
            const std::string name = segment_name(stream, first);
            const auto make = [&name](wire::RequestId id) -> wire::Message {
                return wire::GetStreamSegmentInfo{id, name, ""};
            };
            const Result<wire::Message> reply =
                co_await ask(stream, first, "asking for segment " + name, make, wire::segment_list_suffix(left));
            if (!reply && !reply.error().is(ErrorCode::kNotFound)) co_return reply.error();
            // An older store ignores the list.
            const auto* const answer = reply ? std::get_if<wire::SegmentInfos>(&*reply) : nullptr;
            if (answer == nullptr) break;
            for (const wire::SegmentInfo& one : answer->segments) found.emplace(SegmentId{one.segment_id}, one);
            if (!found.contains(first)) break;
            std::erase_if(left, [&](SegmentId segment) { return found.contains(segment); });
        }
        co_return ok();
    };
    const Executor executor = co_await this_executor();
    MR_CO_TRY_VOID(co_await for_each_at_once(executor, lists.size(), ask_about, kQuestionsAtOnce));
    co_return found;
}

Task<Result<std::vector<Result<wire::StreamSegmentInfo>>>> SegmentQuestions::infos(StreamName stream,
                                                                                   std::vector<SegmentId> segments) {
    MR_CO_TRY(const auto found, co_await ask_stores(stream, segments));
    std::vector<Result<wire::StreamSegmentInfo>> all(segments.size());
    std::vector<std::size_t> omitted;
    for (std::size_t i = 0; i < segments.size(); ++i) {
        const auto entry = found.find(segments[i]);
        if (entry == found.end()) {
            omitted.push_back(i);
        } else if (const wire::SegmentInfo& one = entry->second; one.exists) {
            all[i] = wire::StreamSegmentInfo{0,
                                             segment_name(stream, segments[i]),
                                             true,
                                             one.is_sealed,
                                             false,
                                             one.last_modified_ms,
                                             one.write_offset,
                                             one.start_offset};
        } else {
            all[i] = missing_segment(stream, segments[i]);
        }
    }
    const auto ask_alone = [&](std::size_t i) -> Task<Result<void>> {
        all[i] = co_await info(stream, segments[i]);
        if (!all[i] && !all[i].error().is(ErrorCode::kNotFound)) co_return all[i].error();
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(omitted), ask_alone, kQuestionsAtOnce));
    co_return all;
}

Task<Result<std::int64_t>> SegmentQuestions::attribute(StreamName stream, SegmentId segment, AttributeId attribute) {
    const std::string name = segment_name(stream, segment);
    const std::string doing = "asking for an attribute of segment " + name;
    auto make = [name, attribute](wire::RequestId id) -> wire::Message {
        return wire::GetSegmentAttribute{id, name, attribute, ""};
    };
    MR_CO_TRY(const wire::Message reply, co_await ask(std::move(stream), segment, doing, std::move(make)));
    if (const auto* found = std::get_if<wire::SegmentAttribute>(&reply)) co_return found->value;
    co_return Error{ErrorCode::kBadRequest, doing + ": the reply has an unexpected type"};
}

Task<Result<Bytes>> SegmentQuestions::read_once(StreamName stream, SegmentId segment, std::int64_t offset,
                                                std::int64_t end, Bytes suffix) {
    const std::string name = segment_name(stream, segment);
    const std::string doing = "reading segment " + name + " at offset " + std::to_string(offset);
    const auto length = static_cast<std::int32_t>(end - offset);
    auto make = [name, offset, length](wire::RequestId id) -> wire::Message {
        return wire::ReadSegment{name, offset, length, "", id};
    };
    MR_CO_TRY(wire::Message reply, co_await ask(stream, segment, doing, make, suffix));
    if (std::holds_alternative<wire::ErrorMessage>(reply)) {
        // Only a read of records learns where the segment goes on behind deleted ones.
        MR_CO_TRY(reply, co_await ask(stream, segment, doing, make, wire::read_suffix(wire::ReadForm::kRecords)));
    }
    if (const auto* truncated = std::get_if<wire::SegmentIsTruncated>(&reply)) {
        gap_ = {offset, truncated->start_offset, truncated->server_stack_trace};
        co_return Error{ErrorCode::kTruncated, doing + ": truncated away"};
    }
    const auto* read = std::get_if<wire::SegmentRead>(&reply);
    if (read == nullptr || read->offset != offset || read->data.empty()) {
        co_return Error{ErrorCode::kBadRequest, doing + ": the reply has none of the bytes"};
    }
    co_return read->data;
}

Task<Result<std::int64_t>> SegmentQuestions::first_position(StreamName stream, SegmentId segment, std::int64_t start,
                                                            std::int64_t wanted) {
    if (wanted >= start) co_return wanted;
    const Result<std::int64_t> first = co_await attribute(std::move(stream), segment, first_position_attribute());
    if (!first && !first.error().is(ErrorCode::kNotFound)) co_return first;
    co_return first && *first >= 0 ? std::max(wanted, *first) : start;
}

Task<Result<SegmentQuestions::Sparse>> SegmentQuestions::sparse(StreamName stream, SegmentId segment,
                                                                std::int64_t offset, std::int64_t end,
                                                                std::size_t bytes_max, wire::ReadForm form,
                                                                const wire::RecordFilter* filter) {
    MR_CO_TRY(const Bytes reply,
              co_await read_once(std::move(stream), segment, offset, offset + static_cast<std::int64_t>(bytes_max),
                                 wire::read_suffix(form, filter)));
    if (filter != nullptr && !wire::is_gap(reply.view())) co_return Sparse{reply, offset};
    if (!wire::is_gap(reply.view()))
        co_return Error{ErrorCode::kUnavailable, "a segment has changed between two reads; try again"};
    MR_CO_TRY(const wire::SparseRun run, wire::measure_sparse(reply.view(), end - offset));
    co_return Sparse{reply.slice(0, run.bytes), offset + run.positions};
}

Task<Result<ByteBuffer>> SegmentQuestions::bytes(StreamName stream, SegmentId segment, std::int64_t offset,
                                                 std::int64_t end) {
    ByteBuffer bytes;
    while (offset < end) {
        MR_CO_TRY(const Bytes reply, co_await read_once(stream, segment, offset, end, {}));
        const ByteView data = reply.view().first(std::min(reply.size(), static_cast<std::size_t>(end - offset)));
        bytes.append(data);
        offset += static_cast<std::int64_t>(data.size());
    }
    co_return bytes;
}

Task<Result<ByteBuffer>> SegmentQuestions::records(StreamName stream, SegmentId segment, std::int64_t offset,
                                                   std::int64_t end, std::size_t bytes_max) {
    ByteBuffer bytes;
    std::size_t next_frame = 0;
    while (offset < end && bytes.size() < bytes_max) {
        MR_CO_TRY(const Bytes reply,
                  co_await read_once(stream, segment, offset, end, wire::read_suffix(wire::ReadForm::kRecords)));
        bytes.append(reply);
        offset += static_cast<std::int64_t>(reply.size());
        // The caller judges bytes that are no frames.
        while (next_frame + wire::kEventHeaderBytes <= bytes.size()) {
            const ByteView frame = bytes.view().subspan(next_frame);
            if (wire::is_record(frame)) {
                if (const auto head = wire::parse_record_head(frame))
                    offset -= static_cast<std::int64_t>(head->size - wire::kEventHeaderBytes);
            }
            next_frame += wire::kEventHeaderBytes + BigEndianReader{frame.subspan(4)}.u32();
        }
    }
    co_return bytes;
}

}  // namespace millrace::client
