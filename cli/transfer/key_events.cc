// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/key_events.h"

#include <algorithm>
#include <unordered_map>

#include "client/batch/batch.h"
#include "client/core_of.h"
#include "client/reader/event_reader.h"
#include "common/model/routing_hash.h"
#include "common/model/segment_words.h"

namespace millrace::cli {
namespace {

class ChosenReader final : public EventReader {
public:
    ChosenReader(const CommandLine& line, Client& client, StreamName stream, std::optional<std::string> key)
        : line_{line}, client_{client}, stream_{std::move(stream)}, key_{std::move(key)} {}

    Result<void> plan(std::optional<SegmentId> segment, const ReaderOptions& span) {
        MR_TRY(const Position tail, client_.streams().tail(stream_));
        if (!span.until) rest_ = ReaderOptions{.position = tail};
        const auto from = span.from == ReaderOptions::From::kTail ? tail : span.position;
        MR_TRY(const auto ranges, client_.batch_ranges(stream_, {from, span.until.value_or(tail)}));
        if (key_) MR_TRY_VOID(place_key());
        for (const BatchRange& range : ranges) {
            if (segment && range.segment != *segment) continue;
            const bool may_pass = key_ && range.segment.epoch() >= placed_since_;
            MR_TRY(const KeyRange keys, may_pass ? keys_of(range.segment) : KeyRange{});
            if (!may_pass || std::ranges::any_of(positions_, [&](double at) { return keys.contains(at); }))
                ranges_.push_back(range);
        }
        // A reader for each of a wide topic's partitions would take longer than the search.
        if (!segment && ranges_.size() == ranges.size()) {
            ranges_.clear();
            rest_ = ReaderOptions{.position = from, .until = span.until};
        }
        if (!segment || !ranges_.empty()) return ok();
        MR_TRY_VOID(keys_of(*segment));
        if (keys_.contains(*segment)) return ok();
        return Error{ErrorCode::kNotFound,
                     "there is no " + spell_segment(stream_, *segment) + "; 'millrace stream epochs' lists them"};
    }

    Result<Next> next(std::chrono::milliseconds timeout) override {
        if (!reader_ && next_range_ < ranges_.size()) {
            MR_TRY(reader_, open(client::batch_reader_options(ranges_[next_range_++]), client::ReadKeys::kNamed));
        } else if (!reader_ && rest_) {
            MR_TRY(reader_, open(*std::exchange(rest_, std::nullopt), client::ReadKeys::kAll));
        }
        if (!reader_) return Next{Outcome::kEndOfStream, {}};
        // The caller must get a turn now and then, to notice a signal.
        for (int passed = 0; passed < 65'536; ++passed) {
            MR_TRY(Next found, reader_->next(timeout));
            if (found.outcome == Outcome::kEndOfStream) {
                reader_.reset();
                break;
            }
            MR_TRY(const bool is_wanted, found.outcome == Outcome::kTimedOut ? true : is_chosen(found.event));
            if (is_wanted) return found;
            timeout = {};
        }
        return Next{};
    }

    // The commands use only next().
    Position position() const override { return {}; }
    void when_ready(Ready ready) override {
        if (ready) ready();
    }
    void interrupt() override {}
    ReaderStats stats() const override { return {}; }
    Result<std::int64_t> lag() override { return Error{ErrorCode::kUnsupported, "a choice of events has no lag"}; }

private:
    Result<std::unique_ptr<EventReader>> open(ReaderOptions options, client::ReadKeys keys) {
        std::optional<wire::RecordFilter> filter;
        if (key_) filter = wire::RecordFilter::of_key(*key_);
        return client::make_event_reader(client::core_of(client_), stream_, std::move(options), keys,
                                         std::move(filter));
    }

    // A Kafka producer may choose any partition, and librdkafka's default differs from the topic's hash. So the key has
    // a position in each partition.
    Result<void> place_key() {
        positions_ = {routing_position(*key_)};
        MR_TRY(const TopicKeys routing, fetch_topic_keys(client_, stream_));
        if (!routing) return ok();
        MR_TRY(const StreamDescription stream, client_.streams().describe(stream_));
        positions_ = {routing->position_of(as_bytes(*key_))};
        placed_since_ = routing->epoch;
        for (const PartitionDescription& partition : stream.topic.value_or(TopicDescription{}).partitions) {
            positions_.push_back(fold_position(record_key_position(as_bytes(*key_)), partition.range));
            placed_since_ = std::max(placed_since_, partition.first_segment.epoch());
        }
        return ok();
    }

    // All keys, if the controller has dropped the segment's epoch.
    Result<KeyRange> keys_of(SegmentId segment) {
        if (const auto known = keys_.find(segment); known != keys_.end()) return known->second;
        const auto epoch = client::call_core<std::vector<client::SegmentRange>>(client_, [&](client::ClientCore& core) {
            return core.controller.epoch_segments(stream_, segment.epoch());
        });
        if (!epoch && !epoch.error().is(ErrorCode::kNotFound)) return epoch.error();
        for (std::size_t i = 0; epoch && i < epoch->size(); ++i) keys_[(*epoch)[i].id] = (*epoch)[i].range;
        return keys_.contains(segment) ? keys_.at(segment) : KeyRange{};
    }

    Result<bool> is_chosen(const Event& event) {
        if (!key_ || event.timestamp_ms) return !key_ || event.key == key_;
        MR_TRY(const KeyRange keys, keys_of(event.segment));
        // Before a stream became a topic, the key had the position that it has in any stream.
        const bool is_older = event.segment.epoch() < placed_since_;
        if (!keys.contains(positions_.front()) && !(is_older && keys.contains(routing_position(*key_)))) return false;
        if (!std::exchange(has_remarked_, true))
            remark(line_,
                   "only a topic's records store their keys, so the output includes other keys of the same segments");
        return true;
    }

    const CommandLine& line_;
    Client& client_;
    const StreamName stream_;
    const std::optional<std::string> key_;
    std::vector<double> positions_;  // of the key; Millrace's writers use the first
    StreamEpoch placed_since_{0};    // older segments belong to other partitions, and may have the key anywhere
    std::map<SegmentId, KeyRange> keys_;
    std::vector<BatchRange> ranges_;
    std::size_t next_range_ = 0;
    std::optional<ReaderOptions> rest_;  // of all segments, behind the ranges
    std::unique_ptr<EventReader> reader_;
    bool has_remarked_ = false;
};

}  // namespace

Result<TopicKeys> fetch_topic_keys(Client& client, const StreamName& stream) {
    MR_TRY(const client::TopicState state, client::call_core<client::TopicState>(client, [&](client::ClientCore& core) {
               return core.controller.topic_state(stream, core.controller.normally());
           }));
    return state.keys;
}

Result<std::unique_ptr<EventReader>> create_chosen_reader(const CommandLine& line, Client& client,
                                                          const StreamName& stream, const EventChoice& choice,
                                                          const ReaderOptions& span) {
    auto reader = std::make_unique<ChosenReader>(line, client, stream, choice.key);
    MR_TRY_VOID(reader->plan(choice.segment, span));
    return std::unique_ptr<EventReader>{std::move(reader)};
}

Result<KeyCounts> count_keys(EventReader& reader, std::size_t top) {
    constexpr std::size_t kKeysMax = 500'000;
    constexpr std::size_t kKeyBytesMax = 32 * 1024 * 1024;
    const auto size_of = [](const std::optional<std::string>& key) { return key ? key->size() : 0; };
    std::unordered_map<std::optional<std::string>, KeyCounts::Key> keys;
    std::size_t key_bytes = 0;
    KeyCounts counts;
    while (true) {
        auto next = reader.next(std::chrono::seconds{1});
        if (!next && !next.error().is(ErrorCode::kTruncated)) return next.error();
        if (!next || next->outcome == EventReader::Outcome::kTimedOut) continue;
        if (next->outcome == EventReader::Outcome::kEndOfStream) break;
        const auto [entry, is_new] = keys.try_emplace(std::move(next->event.key));
        if (is_new) key_bytes += size_of(entry->first);
        KeyCounts::Key& one = entry->second;
        ++one.records;
        one.bytes += next->event.payload.size();
        one.segment = next->event.segment;
        ++counts.records;
        if (keys.size() < kKeysMax && key_bytes < kKeyBytesMax) continue;
        // Forgetting the rarer half bounds the memory.
        std::uint64_t rare = 0;
        while (keys.size() > kKeysMax / 2 || key_bytes > kKeyBytesMax / 2) {
            rare = 2 * rare + 1;
            std::erase_if(keys, [&](const auto& counted) {
                if (counted.second.records <= rare) key_bytes -= size_of(counted.first);
                return counted.second.records <= rare;
            });
        }
        counts.error += rare;
    }
    for (auto& [key, one] : keys) counts.busiest.emplace_back(one).key = key;
    std::ranges::sort(counts.busiest, [](const auto& a, const auto& b) {
        return std::tie(b.records, a.key) < std::tie(a.records, b.key);
    });
    counts.busiest.resize(std::min(top, counts.busiest.size()));
    return counts;
}

}  // namespace millrace::cli
