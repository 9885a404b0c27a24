// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/fetch_session.h"

#include <algorithm>
#include <map>
#include <string_view>
#include <utility>

namespace millrace::kafka::port {
namespace {

void drop_unused_names(FetchSession& session) {
    std::vector<std::string> names = std::exchange(session.topics, {});
    std::vector<std::uint32_t> places(names.size(), UINT32_MAX);
    for (FetchSession::Wanted& one : session.partitions) {
        if (places[one.topic] == UINT32_MAX) {
            places[one.topic] = static_cast<std::uint32_t>(session.topics.size());
            session.topics.push_back(std::move(names[one.topic]));
        }
        one.topic = places[one.topic];
    }
}

}  // namespace

void FetchSession::update(const FetchRequest& request) {
    if (request.topics.empty() && request.forgotten_topics_data.empty()) return;
    using Key = std::pair<std::uint32_t, std::int32_t>;
    std::map<std::string_view, std::uint32_t> places;
    for (const auto& topic : request.topics) places[topic.topic] = UINT32_MAX;
    for (const auto& topic : request.forgotten_topics_data) places[topic.topic] = UINT32_MAX;
    for (std::uint32_t place = 0; place < topics.size(); ++place) {
        if (const auto named = places.find(topics[place]); named != places.end()) named->second = place;
    }

    std::size_t count = 0;
    for (const auto& topic : request.topics) count += topic.partitions.size();
    std::vector<Wanted> named;
    named.reserve(count);
    std::map<Key, std::size_t> in_named;
    for (const auto& topic : request.topics) {
        std::uint32_t& place = places[topic.topic];
        if (place == UINT32_MAX && !topic.partitions.empty()) {
            place = static_cast<std::uint32_t>(topics.size());
            topics.push_back(topic.topic);
        }
        for (const auto& one : topic.partitions) {
            // In a session, the second copy of a partition would never move on.
            if (id != 0 && !in_named.try_emplace({place, one.partition}, named.size()).second) continue;
            named.push_back({place, one.partition, one.fetch_offset, one.partition_max_bytes});
        }
    }
    for (Wanted& one : partitions) {
        const auto found = in_named.find({one.topic, one.index});
        if (found == in_named.end()) continue;
        Wanted& change = named[found->second];
        one.offset = change.offset;
        one.bytes_max = change.bytes_max;
        change.topic = UINT32_MAX;
    }
    if (partitions.empty()) partitions.swap(named);
    std::erase_if(named, [](const Wanted& one) { return one.topic == UINT32_MAX; });
    partitions.reserve(partitions.size() + named.size());
    partitions.insert(partitions.end(), named.begin(), named.end());

    if (request.session_epoch <= 0 || request.forgotten_topics_data.empty()) return;
    std::vector<Key> forgotten;
    for (const auto& topic : request.forgotten_topics_data) {
        const std::uint32_t place = places[topic.topic];
        for (const std::int32_t index : topic.partitions) forgotten.emplace_back(place, index);
    }
    std::ranges::sort(forgotten);
    std::erase_if(partitions,
                  [&](const Wanted& one) { return std::ranges::binary_search(forgotten, Key{one.topic, one.index}); });
    drop_unused_names(*this);
}

void FetchSession::rotate() {
    std::vector<Wanted> served;
    std::ranges::copy_if(partitions, std::back_inserter(served), &Wanted::was_served);
    std::ranges::copy(served, std::ranges::remove_if(partitions, &Wanted::was_served).begin());
}

bool FetchSession::fit_into(MemoryBudget& budget) {
    std::size_t bytes = partitions.capacity() * sizeof(Wanted) + topics.capacity() * sizeof(std::string);
    for (const std::string& name : topics) bytes += name.size();
    if (bytes <= grant.bytes()) return true;
    grant.release();
    grant = budget.try_take(bytes);
    return !!grant;
}

Code KeptFetchSession::take(std::int32_t epoch, FetchSession& session) {
    const MutexLock lock{mutex_};
    if (!session_ || session_->epoch != epoch) return Code::kInvalidFetchSessionEpoch;
    session = std::move(*session_);
    session_.reset();
    return Code::kNone;
}

void KeptFetchSession::put(FetchSession session) {
    const MutexLock lock{mutex_};
    session_ = std::move(session);
}

}  // namespace millrace::kafka::port
