// SPDX-License-Identifier: Apache-2.0
#include "controller/transactions/segment_work.h"

#include <algorithm>

#include "common/runtime/at_once.h"
#include "controller/segments/requests.h"
#include "controller/store/records.h"

namespace millrace::controller::transactions {

namespace {

// A roll involves three epochs.
constexpr std::size_t kRememberedEpochs = 4;

template <class Visit>
void for_each_place(const Visits& visits, const Parents& parents, const Visit& visit) {
    if (visits) {
        for (const Place place : *visits) visit(place);
    } else {
        for (std::size_t place = 0; place < parents.segments.size(); ++place) visit(place);
    }
}

}  // namespace

Task<Result<SharedParents>> SegmentWork::parents(StreamName name, store::SharedStream stream, std::uint32_t epoch) {
    const std::pair key{stream->record.nonce(), epoch};
    if (const auto known = epochs_.find(key); known != epochs_.end()) co_return known->second;
    MR_CO_TRY(stream::Epoch found, co_await streams_.epoch(name, stream, static_cast<std::int32_t>(epoch)));
    const auto made = std::make_shared<Parents>();
    made->segments = std::move(found.segments);
    for (std::size_t i = 0; i < made->segments.size(); ++i)
        made->places.emplace(made->segments[i].id, static_cast<Place>(i));
    if (epochs_.size() >= kRememberedEpochs) epochs_.clear();
    co_return epochs_.emplace(key, made).first->second;
}

Task<Result<std::int64_t>> SegmentWork::size_of(StreamName name, store::SharedStream stream, Id id) {
    MR_CO_TRY(const SharedParents all, co_await parents(name, std::move(stream), id.epoch()));
    std::int64_t size = 0;
    const auto add = [&](stream::Segment parent) -> Task<Result<void>> {
        const Result<std::int64_t> length = co_await segments_.length(segment_of(name, parent.id, id), deadline());
        if (length) size += *length;
        co_return length || length.error().is(ErrorCode::kNotFound) ? ok() : length.error();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(all->segments, add));
    co_return size;
}

Task<Result<void>> SegmentWork::merge(Batch batch) {
    const records::EpochRecord& current = batch.stream->record.current();
    MR_CO_TRY(const SharedParents targets, co_await parents(batch.name, batch.stream, current.epoch()));
    MR_CO_TRY(const SharedParents sources, co_await parents(batch.name, batch.stream, current.reference_epoch()));
    if (targets != sources &&
        !std::ranges::equal(targets->segments, sources->segments, {}, &stream::Segment::range, &stream::Segment::range))
        co_return Error{ErrorCode::kCorrupt,
                        "epoch " + std::to_string(current.epoch()) + " differs from its reference epoch"};
    std::vector<std::size_t> places;
    std::map<std::size_t, std::vector<std::string>> names;
    for (std::size_t i = 0; i < batch.transactions.size(); ++i) {
        const Id id = batch.id_of(batch.transactions[i]);
        for_each_place(batch.visits[i], *sources, [&](std::size_t place) {
            if (!names.contains(place)) places.push_back(place);
            names[place].push_back(segment_of(batch.name, sources->segments[place].id, id));
        });
    }

    Position position;
    const auto merge_into = [&](std::size_t place) -> Task<Result<void>> {
        const std::string target = segment_name(batch.name, targets->segments[place].id);
        wire::MergeSegmentsBatch request;
        request.target = target;
        request.sources = std::move(names.at(place));
        MR_CO_TRY(const wire::Message reply, co_await segments_.ask(target, std::move(request), deadline()));
        if (std::holds_alternative<wire::SegmentIsSealed>(reply))
            co_return Error{ErrorCode::kSealed, "a client has sealed segment " + target};
        const auto* const done = std::get_if<wire::SegmentsBatchMerged>(&reply);
        if (done == nullptr) co_return segments::refusal("merging into segment " + target, reply);
        std::int64_t& end = position[targets->segments[place].id];
        for (const wire::MergedSegment& one : done->merged) end = std::max(end, one.new_target_write_offset);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(places), merge_into));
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
    for (std::size_t i = 0; i < batch.transactions.size(); ++i) {
        const Id id = batch.id_of(batch.transactions[i]);
        MR_CO_TRY(const SharedParents epoch, co_await parents(batch.name, batch.stream, id.epoch()));
        for_each_place(batch.visits[i], *epoch, [&](std::size_t place) {
            names.push_back(segment_of(batch.name, epoch->segments[place].id, id));
        });
    }
    const auto remove_one = [this](std::string segment) { return segments_.remove(std::move(segment), deadline()); };
    co_return co_await for_each_at_once(std::move(names), remove_one);
}

}  // namespace millrace::controller::transactions
