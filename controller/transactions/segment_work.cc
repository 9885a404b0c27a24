// SPDX-License-Identifier: Apache-2.0
#include "controller/transactions/segment_work.h"

#include <algorithm>

#include "common/runtime/at_once.h"
#include "controller/segments/requests.h"
#include "controller/store/records.h"

namespace millrace::controller::transactions {

Task<Result<std::vector<stream::Segment>>> SegmentWork::create(StreamName name, store::SharedStream stream, Id id) {
    MR_CO_TRY(stream::Epoch epoch, co_await streams_.epoch(name, stream, static_cast<std::int32_t>(id.epoch())));
    std::vector<std::string> names;
    for (const stream::Segment& parent : epoch.segments) names.push_back(segment_of(name, parent.id, id));
    const segments::CreateOptions options{.rollover_bytes = stream->record.config().rollover_bytes()};
    const auto create_one = [&](std::string segment) {
        return segments_.create(std::move(segment), options, deadline());
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(names), create_one));
    co_return std::move(epoch.segments);
}

Task<Result<void>> SegmentWork::merge(Batch batch) {
    const stream::Epoch targets = store::to_epoch(batch.stream->record.current());
    MR_CO_TRY(const stream::Epoch parents,
              co_await streams_.epoch(batch.name, batch.stream, targets.reference.number()));
    if (!std::ranges::equal(targets.segments, parents.segments, {}, &stream::Segment::range, &stream::Segment::range))
        co_return Error{ErrorCode::kCorrupt, "epoch " + to_string(targets.epoch) + " differs from its reference epoch"};
    std::vector<std::string> names;
    std::map<std::string, std::size_t> index_of;
    for (std::size_t i = 0; i < targets.segments.size(); ++i)
        index_of.emplace(names.emplace_back(segment_name(batch.name, targets.segments[i].id)), i);

    Position position;
    const auto merge_into = [&](std::string target) -> Task<Result<void>> {
        const std::size_t index = index_of.at(target);
        wire::MergeSegmentsBatch request;
        request.target = target;
        for (const records::TransactionRecord& one : batch.transactions)
            request.sources.push_back(segment_of(batch.name, parents.segments[index].id, batch.id_of(one)));
        MR_CO_TRY(const wire::Message reply, co_await segments_.ask(target, std::move(request), deadline()));
        if (std::holds_alternative<wire::SegmentIsSealed>(reply))
            co_return Error{ErrorCode::kSealed, "a client has sealed segment " + target + ". Seal the stream too"};
        const auto* const done = std::get_if<wire::SegmentsBatchMerged>(&reply);
        if (done == nullptr) co_return segments::refusal("merging into segment " + target, reply);
        std::int64_t& end = position[targets.segments[index].id];
        for (const wire::MergedSegment& one : done->merged) end = std::max(end, one.new_target_write_offset);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(names), merge_into));
    co_return co_await note_times(std::move(batch), std::move(position));
}

Task<Result<void>> SegmentWork::note_times(Batch batch, Position position) {
    std::vector<std::string> writers;
    std::map<std::string, std::int64_t> latest;
    for (const records::TransactionRecord& one : batch.transactions) {
        if (one.writer().empty()) continue;
        const auto [entry, is_new] = latest.emplace(one.writer(), one.time());
        entry->second = std::max(entry->second, one.time());
        if (is_new) writers.push_back(one.writer());
    }
    const auto note = [&](const std::string& writer) {
        return note_time_(batch.name, writer, latest.at(writer), position);
    };
    co_return co_await for_each_at_once(std::move(writers), note);
}

Task<Result<void>> SegmentWork::remove(Batch batch) {
    std::vector<std::string> names;
    for (const records::TransactionRecord& one : batch.transactions) {
        MR_CO_TRY(const stream::Epoch epoch,
                  co_await streams_.epoch(batch.name, batch.stream, static_cast<std::int32_t>(one.epoch())));
        for (const stream::Segment& parent : epoch.segments)
            names.push_back(segment_of(batch.name, parent.id, batch.id_of(one)));
    }
    const auto remove_one = [this](std::string segment) { return segments_.remove(std::move(segment), deadline()); };
    co_return co_await for_each_at_once(std::move(names), remove_one);
}

}  // namespace millrace::controller::transactions
