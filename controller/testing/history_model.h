// SPDX-License-Identifier: Apache-2.0
//
// A stream's whole history, as a test remembers it. It can also be written straight into the metadata of a Cluster, in
// the form that every version stores. That is far quicker than scaling, and can begin at any epoch.
#pragma once

#include <algorithm>
#include <map>
#include <vector>

#include "controller/store/values.h"
#include "controller/testing/cluster.h"

namespace millrace::controller {

class HistoryModel {
public:
    // With a `first` epoch above 0, the stream has dropped the epochs before it.
    explicit HistoryModel(std::size_t width, std::int32_t first = 0, std::uint32_t first_number = 0)
        : origin_{stream::first_epoch(width, 0, 0)}, first_{first}, next_number_{first_number} {
        stream::Epoch& epoch = epochs_.emplace_back(origin_);
        epoch.epoch = epoch.reference = StreamEpoch{first};
        for (stream::Segment& one : epoch.segments)
            one.id = SegmentId::of(static_cast<std::int32_t>(next_number_++), epoch.epoch);
        sealed_.emplace_back();
    }

    const stream::Epoch& current() const { return epochs_.back(); }
    const stream::Epoch& at(std::int32_t epoch) const { return epochs_.at(static_cast<std::size_t>(epoch - first_)); }
    std::int32_t newest() const { return current().epoch.number(); }
    // The segments that have ended, with the epoch that replaced each.
    const std::map<stream::Segment, std::int32_t>& ended() const { return ended_; }

    // Replaces `count` neighbours by `parts` equal ones.
    stream::ScaleRequest request(std::size_t place, std::size_t count, std::size_t parts) const {
        const std::vector<stream::Segment>& segments = current().segments;
        stream::ScaleRequest request;
        for (std::size_t i = place; i < place + count; ++i) request.sealed.push_back(segments.at(i).id);
        const double low = segments[place].range.low;
        const double high = segments[place + count - 1].range.high;
        for (std::size_t i = 1; i <= parts; ++i) {
            const double share = static_cast<double>(i) / static_cast<double>(parts);
            request.ranges.push_back(
                {i == 1 ? low : request.ranges.back().high, i == parts ? high : low + (high - low) * share});
        }
        return request;
    }
    void scale(const stream::ScaleRequest& request) {
        auto plan = std::get<stream::ScalePlan>(stream::plan_scale(current(), request, 1, next_number_, 0));
        next_number_ += static_cast<std::uint32_t>(plan.created.size());
        for (const SegmentId id : plan.sealed) ended_[*current().find(id)] = plan.next.epoch.number();
        sealed_.push_back(std::move(plan.sealed));
        epochs_.push_back(std::move(plan.next));
    }
    // Replaces the last segment again and again. All others live through these epochs.
    void age(int epochs) {
        for (int i = 0; i < epochs; ++i) scale(request(current().segments.size() - 1, 1, 1));
    }

    Cluster::Offsets start_of(std::int32_t epoch) const {
        Cluster::Offsets offsets;
        for (const stream::Segment& one : at(epoch).segments) offsets[one.id.value] = 0;
        return offsets;
    }
    // Formats the successors like Cluster::successors(), by comparing two whole epochs.
    std::string successors(const stream::Segment& segment) const {
        const std::int32_t sealed_in = ended_.at(segment);
        std::string text;
        for (const stream::Segment& heir : at(sealed_in).segments) {
            if (!heir.range.overlaps(segment.range)) continue;
            text += (text.empty() ? "" : " ") + std::to_string(heir.id.value) + "<-";
            for (const stream::Segment& old : at(sealed_in - 1).segments) {
                if (old.range.overlaps(heir.range)) text += std::to_string(old.id.value) + ",";
            }
            text.pop_back();
        }
        return text;
    }

    // Creates the stream, truncated at the start of epoch `head`. REQUIRES: its scope exists.
    void write(Cluster& cluster, const StreamName& name, std::int32_t head) const {
        ASSERT_EQ(cluster.create(name, 1), pb::CreateStreamStatus::SUCCESS);
        records::StreamRecord record = cluster.record(name).value();
        cluster.segments.segments.erase(segment_name(name, store::to_segment(record.current().segments(0)).id));
        *record.mutable_current() = store::to_record(current(), sealed_.back());
        record.set_next_number(next_number_);
        record.set_first_epoch(static_cast<std::uint32_t>(first_));
        for (const auto& [id, offset] : head > 0 ? start_of(head) : Cluster::Offsets{}) {
            record.mutable_head()->add_segments(id);
            record.mutable_head()->add_offsets(offset);
        }
        for (const auto& [one, sealed_in] : ended_) {
            if (sealed_in > head) cluster.segments.segments[segment_name(name, one.id)].sealed = true;
        }
        for (const stream::Segment& one : current().segments) cluster.segments.segments[segment_name(name, one.id)];

        std::map<std::string, std::string> nodes;
        const std::string root = store::stream_path(name).node;
        const auto add = [&](const records::EpochRecord& epoch) {
            std::string path = store::epoch_path(name, static_cast<std::int32_t>(epoch.epoch())).node;
            nodes[path] = store::stored(store::to_history(epoch));
            while ((path = std::string{metadata::parent_of(path)}) != root) nodes.try_emplace(path);
        };
        if (first_ > 0) add(store::to_record(origin_, {}));
        for (std::size_t i = 0; i + 1 < epochs_.size(); ++i) add(store::to_record(epochs_[i], sealed_[i]));
        cluster.world().run([&]() -> Task<void> {
            for (const auto& [path, value] : nodes) EXPECT_TRUE((co_await cluster.metadata.create(path, value)).ok());
            EXPECT_TRUE((co_await cluster.metadata.set(root, store::stored(record), metadata::kAnyVersion)).ok());
        });
    }

private:
    const stream::Epoch origin_;
    const std::int32_t first_;
    std::uint32_t next_number_;
    std::vector<stream::Epoch> epochs_;
    std::vector<std::vector<SegmentId>> sealed_;  // by each of epochs_
    std::map<stream::Segment, std::int32_t> ended_;
};

}  // namespace millrace::controller
