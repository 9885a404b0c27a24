// SPDX-License-Identifier: Apache-2.0
#include "server/topics/topic_cache.h"

#include <algorithm>
#include <utility>

#include <re2/re2.h>

#include "common/runtime/at_once.h"
#include "common/runtime/crossing.h"
#include "proto/controller/methods.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::kafka::topic_service {
namespace {

// Requests look their topics up one after another. After so many misses, the cache reads the whole scope beside them.
constexpr std::size_t kSingleReadsMax = 64;
// A scope that nobody lists again must not collect the names of new topics for ever.
constexpr std::size_t kUnreadNamesMax = 4096;
constexpr int kIdleChecksMin = 10;
// The members of a group mostly have the same pattern, and share its matches.
constexpr std::size_t kPatternsMax = 16;
// A match takes at most the pattern's instructions times the name's length.
constexpr int kPatternStepsMax = 20'000;

bool is_no_topic(const Error& error) { return error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kInUse); }
Error cut_off_from_topics() { return {ErrorCode::kUnavailable, "the metadata store does not answer; try again"}; }

}  // namespace

bool TopicCache::Scope::is_valid(const Entry& entry, Generation wanted) const {
    return entry.read >= std::min(wanted, std::max(entry.changed, all_changed));
}

void TopicCache::Scope::put(const std::string& stream, TopicHandle topic, Generation read) {
    if (!topic && !entries.contains(stream)) return;
    Entry& entry = entries[stream];
    if (entry.read > read) return;
    entry = {std::move(topic), read, entry.changed};
    is_tidy = false;
}

void TopicCache::Scope::tidy() {
    // The entry of a deleted topic keeps a slow read from bringing it back.
    if (running_reads > 0 || std::exchange(is_tidy, true)) return;
    const auto is_unread = [](const auto& one) { return !one.second.topic && one.second.read < one.second.changed; };
    if (std::cmp_greater(std::ranges::count_if(entries, is_unread), kUnreadNamesMax)) all_read = 0;
    std::erase_if(entries,
                  [&](const auto& one) { return !one.second.topic && (all_read < all_changed || !is_unread(one)); });
    weight = kTopicWeight;
    for (const auto& [stream, entry] : entries)
        weight += kTopicWeight + (entry.topic ? entry.topic->partitions.size() + entry.topic->settings.size() : 0);
}

void TopicCache::start(std::uint32_t containers) {
    containers_ = containers;
    gate_.spawn(main_.executor, [this] { return watch(); });
}

Task<void> TopicCache::close() {
    gate_.shut();
    closing_.notify_all();
    co_await gate_.close();
}

Task<void> TopicCache::watch() {
    while (!gate_.closed()) {
        co_await closing_.wait_until(main_.clock, main_.clock.now() + kCheckEvery);
        {
            const MutexLock lock{mutex_};
            trim();
            if (gate_.closed() || (scopes_.empty() && !is_cut_off_)) continue;
        }
        co_await check_version();
    }
}

Task<void> TopicCache::refresh() {
    {
        const MutexLock lock{mutex_};
        // watch() notices when the store is back. But the port opens before the controller, and a check that has
        // failed during the start must not fail a request afterwards.
        if (is_cut_off_ && version_) co_return;
    }
    (void)co_await on(main_.executor, [this]() -> Task<bool> {
        co_await check_version();
        co_return true;
    });
}

// Callers share a check, but only one that began after they came.
Task<void> TopicCache::check_version() {
    const std::uint64_t needed = checks_begun_ + 1;
    while (checks_done_ < needed && checks_begun_ > checks_done_) co_await checked_.wait();
    if (checks_done_ >= needed) co_return;
    ++checks_begun_;
    records::TopicsVersion seen;
    seen.set_version(version_.value_or(0));
    seen.set_changes(changes_);
    const auto read =
        co_await control_.call(proto::kTopicsVersionMethod, seen, Deadline::after(main_.clock, kCheckLimit));
    ++checks_done_;
    checked_.notify_all();
    const MutexLock lock{mutex_};
    is_cut_off_ = !read;
    if (read && version_ != read->version()) note_changes(*read);
}

void TopicCache::note_changes(const records::TopicsVersion& news) {
    ++generation_;
    version_ = news.version();
    changes_ = news.changes();
    if (!news.names_all()) {
        for (auto& [name, scope] : scopes_) {
            scope.changed = scope.all_changed = generation_;
            scope.single_reads = 0;
        }
    }
    for (const std::string& name : news.streams()) {
        const std::size_t slash = name.find('/');
        const auto found = scopes_.find(name.substr(0, slash));
        if (found == scopes_.end()) continue;
        Scope& scope = found->second;
        scope.changed = scope.entries[name.substr(slash + 1)].changed = generation_;
        scope.is_tidy = false;
    }
}

void TopicCache::trim() {
    std::size_t weight = 0;
    for (auto& [name, scope] : scopes_) {
        scope.tidy();
        scope.idle_checks = scope.running_reads > 0 ? 0 : std::min(scope.idle_checks + 1, kIdleChecksMin);
        weight += scope.weight;
    }
    std::erase_if(scopes_, [&weight](const auto& one) {
        const Scope& scope = one.second;
        if (scope.idle_checks < kIdleChecksMin || (weight <= kWeightMax && (scope.list || !scope.entries.empty())))
            return false;
        weight -= scope.weight;
        return true;
    });
}

TopicHandle TopicCache::cached(const std::string& scope, const std::string& stream, Generation wanted) {
    const auto found = scopes_.find(scope);
    if (found == scopes_.end()) return nullptr;
    Scope& known = found->second;
    known.idle_checks = 0;
    const auto entry = known.entries.find(stream);
    return entry != known.entries.end() && known.is_valid(entry->second, wanted) ? entry->second.topic : nullptr;
}

TopicList TopicCache::cached_list(const std::string& scope, Generation wanted) {
    const auto found = scopes_.find(scope);
    if (found == scopes_.end()) return nullptr;
    Scope& known = found->second;
    known.idle_checks = 0;
    return known.listed >= std::min(wanted, known.changed) ? known.list : nullptr;
}

Task<Result<TopicHandle>> TopicCache::find(std::string scope, std::string name) {
    MR_CHECK(!name.empty());
    const std::string stream = stream_of_topic(name);
    TopicHandle topic;
    Generation wanted = 0;
    {
        const MutexLock lock{mutex_};
        wanted = is_cut_off_ ? 0 : generation_;
        topic = cached(scope, stream, wanted);
    }
    if (!topic && wanted == 0) co_return cut_off_from_topics();
    if (!topic) {
        const Result<void> read = co_await on(main_.executor, [&] { return share_read(scope, stream, wanted); });
        const MutexLock lock{mutex_};
        topic = cached(scope, stream, 0);
        if (!topic && !read && !read.error().is(ErrorCode::kNotFound)) co_return read.error();
    }
    if (!topic) co_return Error{ErrorCode::kNotFound, "no topic '" + scope + "/" + name + "'"};
    if (topic->name == name) co_return topic;
    co_return Error{ErrorCode::kInUse, "the name '" + name + "' differs only in _ and . from the topic '" +
                                           topic->name + "'. Use that name, or a different one"};
}

Task<Result<TopicHandle>> TopicCache::find(std::string scope, TopicId id) {
    const std::uint64_t number = from_topic_id(id);
    for (const bool is_fresh : {false, true}) {
        // A client may have learned of a new topic from another node.
        if (is_fresh) co_await refresh();
        MR_CO_TRY_VOID(co_await list(scope));
        const MutexLock lock{mutex_};
        const std::vector<TopicHandle>& all = scopes_[scope].by_id;
        const auto found = std::ranges::lower_bound(all, number, {}, &Topic::id);
        if (found != all.end() && (*found)->id == number) co_return *found;
        if (is_cut_off_) co_return cut_off_from_topics();
    }
    co_return Error{ErrorCode::kNotFound, "no topic of the scope " + scope + " has this id"};
}

Task<Result<TopicList>> TopicCache::match(std::string scope, std::string pattern) {
    MR_CO_TRY(const TopicList all, co_await list(scope));
    {
        const MutexLock lock{mutex_};
        const auto& matches = scopes_[scope].matches;
        if (const auto known = matches.find(pattern); known != matches.end()) co_return known->second;
    }
    re2::RE2::Options options{re2::RE2::Quiet};
    options.set_max_mem(1 << 20);
    const re2::RE2 expression{pattern, options};
    if (!expression.ok() || expression.ProgramSize() > kPatternStepsMax) {
        co_return Error{ErrorCode::kInvalidArgument,
                        "cannot use the pattern " + shown_setting(pattern) + ": " +
                            (expression.ok() ? "it is too large" : shown_setting(expression.error()))};
    }
    const auto found = std::make_shared<std::vector<TopicHandle>>();
    for (int steps = 0; const TopicHandle& topic : *all) {
        if (re2::RE2::FullMatch(topic->name, expression)) found->push_back(topic);
        if ((steps += expression.ProgramSize()) < kPatternStepsMax) continue;
        steps = 0;
        co_await yield();
    }
    const MutexLock lock{mutex_};
    Scope& known = scopes_[scope];
    if (known.matches.size() >= kPatternsMax) known.matches.clear();
    if (known.list == all && !all->empty()) known.matches[pattern] = found;
    co_return TopicList{found};
}

// For SCOPE/STREAM instead of a scope, the result ignores the changes that are known to concern other topics.
std::uint64_t TopicCache::generation(const std::string& scope) {
    const std::size_t slash = scope.find('/');
    const MutexLock lock{mutex_};
    Scope& known = scopes_[scope.substr(0, slash)];
    known.idle_checks = 0;
    const auto entry = slash == scope.npos ? known.entries.end() : known.entries.find(scope.substr(slash + 1));
    return entry == known.entries.end() ? generation_ : std::max(entry->second.changed, known.all_changed);
}

Task<Result<TopicList>> TopicCache::list(std::string scope) {
    for (Generation wanted = 0;;) {
        {
            const MutexLock lock{mutex_};
            if (wanted == 0) wanted = generation_;
            if (TopicList known = cached_list(scope, is_cut_off_ ? 0 : wanted)) co_return known;
            if (is_cut_off_) co_return cut_off_from_topics();
        }
        MR_CO_TRY_VOID(co_await on(main_.executor, [&] { return share_read(scope, "", wanted); }));
    }
}

Task<Result<void>> TopicCache::share_read(std::string scope, std::string stream, Generation wanted) {
    const std::pair key{scope, stream};
    // A read that began before this call may have missed a new topic.
    for (bool is_early = true;; is_early = false) {
        {
            const MutexLock lock{mutex_};
            if (stream.empty() ? !!cached_list(scope, wanted) : !!cached(scope, stream, wanted)) co_return ok();
        }
        const auto running = flights_.find(key);
        if (running == flights_.end()) break;
        const std::shared_ptr<Flight> flight = running->second;
        while (!flight->outcome) co_await flight->ended.wait();
        if (!is_early || (!*flight->outcome && !is_no_topic(flight->outcome->error()))) co_return *flight->outcome;
    }
    const std::shared_ptr<Flight> flight = flights_[key] = std::make_shared<Flight>();
    Generation generation = 0;
    {
        const MutexLock lock{mutex_};
        generation = generation_;
        ++scopes_[scope].running_reads;
    }
    flight->outcome = co_await (stream.empty() ? read_list(scope, generation) : read_topic(scope, stream, generation));
    flights_.erase(key);
    flight->ended.notify_all();
    const MutexLock lock{mutex_};
    Scope& known = scopes_[scope];
    --known.running_reads;
    if (*flight->outcome && known.all_read < known.all_changed && ++known.single_reads == kSingleReadsMax)
        gate_.spawn(main_.executor, [this, scope]() -> Task<void> { (void)co_await list(scope); });
    co_return *flight->outcome;
}

Task<Result<void>> TopicCache::read_topic(const std::string& scope, const std::string& stream, Generation generation) {
    const Deadline deadline = Deadline::after(main_.clock, Control::kReadLimit);
    const Permits::Permit turn = co_await reads_.take();
    records::TopicRequest request;
    request.set_scope(scope);
    request.set_topic(stream);
    request.set_by_stream(true);
    const auto record = co_await control_.call(proto::kDescribeTopicMethod, request, deadline);
    if (!record && !is_no_topic(record.error())) co_return record.error();
    TopicHandle topic = record ? to_topic(scope, *record) : nullptr;
    const MutexLock lock{mutex_};
    scopes_[scope].put(stream, std::move(topic), generation);
    if (!record) co_return record.error();
    co_return ok();
}

Task<Result<void>> TopicCache::read_list(const std::string& scope, Generation generation) {
    std::vector<std::string> outdated;
    bool is_complete = false;
    {
        const MutexLock lock{mutex_};
        const Scope& known = scopes_[scope];
        is_complete = known.all_read >= known.all_changed;
        for (const auto& [stream, entry] : known.entries) {
            if (is_complete && !known.is_valid(entry, generation)) outdated.push_back(stream);
        }
    }
    const auto read_one = [&](const std::string& stream) -> Task<Result<void>> {
        const Result<void> read = co_await share_read(scope, stream, generation);
        // One corrupt stream must not fail the whole list.
        co_return read || is_no_topic(read.error()) || read.error().is(ErrorCode::kCorrupt) ? ok() : read;
    };
    MR_CO_TRY_VOID(co_await (is_complete ? for_each_at_once(outdated, read_one) : read_all(scope, generation)));
    std::vector<TopicHandle> all;
    const MutexLock lock{mutex_};
    Scope& known = scopes_[scope];
    for (const auto& [stream, entry] : known.entries) {
        if (entry.topic) all.push_back(entry.topic);
    }
    known.by_id = all;
    std::ranges::sort(known.by_id, {}, &Topic::id);
    known.matches.clear();
    std::ranges::sort(all, {}, &Topic::name);
    known.list = std::make_shared<const std::vector<TopicHandle>>(std::move(all));
    known.listed = generation;
    co_return ok();
}

Task<Result<void>> TopicCache::read_all(const std::string& scope, Generation generation) {
    records::TopicsRequest request;
    request.set_scope(scope);
    // A retry starts from nothing, so a busy node that gives up early never gets its first list.
    const auto limit = [&] {
        const MutexLock lock{mutex_};
        return scopes_[scope].list ? kPageLimit : 5 * kPageLimit;
    }();
    do {
        const auto page =
            co_await control_.call(proto::kListTopicsMethod, request, Deadline::after(main_.clock, limit));
        if (!page && page.error().is(ErrorCode::kNotFound)) break;
        if (!page) co_return page.error();
        for (const records::Topic& record : page->topics()) {
            const TopicHandle topic = to_topic(scope, record);
            const MutexLock lock{mutex_};
            scopes_[scope].put(topic->stream.stream, topic, generation);
        }
        request.set_token(page->token());
    } while (!request.token().empty());
    const MutexLock lock{mutex_};
    Scope& known = scopes_[scope];
    for (const auto& [stream, entry] : known.entries) {
        if (!known.is_valid(entry, generation)) known.put(stream, nullptr, generation);
    }
    known.all_read = generation;
    co_return ok();
}

TopicHandle TopicCache::to_topic(const std::string& scope, const records::Topic& record) const {
    Topic topic{record.name(), record.id()};
    const StreamName stream{scope, stream_of_topic(record.name())};
    for (const auto& partition : record.partitions()) {
        const std::string segment = segment_name(stream, SegmentId{partition.first_segment()});
        topic.partitions.push_back({segment,
                                    container_of(segment, containers_),
                                    SegmentId{partition.first_segment()},
                                    partition.first_offset(),
                                    partition.prelude_bytes(),
                                    {partition.low(), partition.high()}});
    }
    for (const auto& setting : record.settings()) topic.settings[setting.name()] = setting.value();
    topic.applied = to_partition_settings(topic.settings, 0);
    topic.applied.kafka_hash = record.kafka_hash();
    topic.applied.version = record.settings_version();
    for (const auto& growth : record.growths()) topic.growths.emplace_back(growth.ends().begin(), growth.ends().end());
    topic.stream = stream;
    topic.replicas = record.replicas();
    topic.inherited.assign(record.inherited().begin(), record.inherited().end());
    return std::make_shared<const Topic>(std::move(topic));
}

}  // namespace millrace::kafka::topic_service
