// SPDX-License-Identifier: Apache-2.0
//
// Fetch. Each loop reads its own partitions and waits for them. The first loop with an answer ends the others' waits.
// A Fetch that waits for appends holds no records. One that has records waits for the storage only if a slow consumer
// would otherwise never get a partition.
#include <algorithm>
#include <atomic>
#include <forward_list>
#include <map>
#include <utility>

#include "common/runtime/mutant.h"
#include "segmentstore/topics/partition_view.h"
#include "server/kafka/handlers.h"
#include "server/kafka/targets.h"

namespace millrace::kafka::port {
namespace {

constexpr std::size_t kFetchBytesMax = 8 << 20;
// A reply may come before the client's time is up, and a client then asks again.
constexpr std::chrono::milliseconds kFetchWaitMax{60'000};
// A large request holds memory for which those of other scopes may wait. This is the default of Kafka's consumers.
constexpr std::chrono::milliseconds kLargeFetchWaitMax{500};
// A pass over the partitions waits this long for memory, and an empty reply about this long for the storage.
constexpr std::chrono::seconds kPassLimit{1};
// A container may drop what it has loaded for a consumer that stays away longer.
constexpr std::chrono::seconds kSlowConsumerPause{2};
// Of one Fetch, on all loops together.
constexpr std::size_t kReadsAtOnce = 32;
// The long waits of wide Fetches end on this beat, so that they share the loops' wake-ups and the containers' proofs.
constexpr std::chrono::milliseconds kFetchBeat{25};
constexpr std::size_t kWideFetch = 16;
constexpr std::size_t kPassedOverMax = 64;
constexpr Version kFirstFetchWithStorageError = 6;

class Waker final : public container::WaitingReader {
public:
    explicit Waker(Subrequest& subrequest) : subrequest_{subrequest} {}
    void on_readable() override { subrequest_.wake(); }

private:
    Subrequest& subrequest_;
};

PartitionEnds ends_in(const topics::Answer& answer) {
    return {answer.start_offset, answer.stable_offset, answer.end_offset};
}

class Fetching {
public:
    Fetching(Exchange& exchange, const FetchRequest& request, FetchSession& session, std::vector<std::size_t> overdue)
        : exchange_{exchange}, request_{request}, session_{session}, overdue_{std::move(overdue)} {}

    Task<FetchResponse> run();

private:
    struct Part {
        topics::Fetched fetched;
        MemoryBudget::Grant grant;
    };
    // Most partitions of a large Fetch are quiet, so this is small.
    struct Place {
        const Topic::Partition* partition = nullptr;  // null if it does not exist
        PartitionEnds ends;
        std::unique_ptr<Part> part;  // set if it has records
        Code code = Code::kNone;
        bool is_loading = false;  // its container loads the bytes
    };
    // The state of one pass over a loop's partitions.
    struct Pass {
        Subrequest& subrequest;
        Deadline deadline;
        std::vector<ContainerHandle> containers{};  // by their numbers
        std::size_t bytes = 0;
        std::size_t loading = 0;  // partitions that wait for the storage
        std::size_t reads = 0;    // those that have a WatchedPartitions::Read
        bool may_await_load = false;
        bool has_failure = false;
        bool is_full = false;  // some partition gives no more, however long the wait
        bool lags = false;     // some partition has records, so nothing watches it
        bool is_quiet = true;  // the result stands until a waiter is woken
        std::forward_list<Waker> wakers{};
        std::forward_list<Waiter> waiters{};
        Waiter* watcher = nullptr;  // of the current partition
        std::uint64_t bit = 0;      // likewise

        Waiter& wait_in(Waiters& list) {
            if (list.empty() || list.back().subrequest != &subrequest) {
                list.push_back(waiters.emplace_front());
                list.back().subrequest = &subrequest;
            }
            return list.back();
        }
        void unwatch() const {
            if (watcher != nullptr) watcher->tails &= ~bit;
        }
        bool still_stands() const {
            const auto serves = [this](const ContainerHandle& one) {
                return !one || subrequest.find(one->id()) == one;
            };
            return is_quiet && std::ranges::all_of(waiters, &Waiter::is_linked) &&
                   std::ranges::all_of(containers, serves);
        }
    };

    const TopicHandle& topic_of(std::size_t place) const { return topics_[session_.partitions[place].topic]; }
    std::size_t asked_bytes(std::size_t place) const {
        return static_cast<std::size_t>(std::max(session_.partitions[place].bytes_max, 0));
    }
    Task<std::vector<Group>> find_partitions();
    bool is_in_prelude(std::size_t place) const {
        return places_[place].partition->has_in_prelude(session_.partitions[place].offset);
    }
    std::size_t hash_of(std::size_t place) const {
        return std::hash<std::string>{}(places_[place].partition->name) +
               static_cast<std::size_t>(session_.partitions[place].offset);
    }
    Task<void> run_all(std::span<const Group> groups);
    Task<void> read_and_wait(Subrequest& subrequest, std::span<const std::size_t> places);
    bool watch_if_quiet(std::size_t place, Pass& pass);
    Task<void> read(std::size_t place, Pass& pass);
    Task<void> take_cached(std::size_t place, topics::FetchRequest request, Part part, Pass& pass);
    void take_read(std::size_t place, const WatchedPartitions::ReadKey& key, WatchedPartitions::Read& read, Pass& pass);
    bool check_prelude(std::size_t place, Pass& pass);
    void take(std::size_t place, Part part, Pass& pass);
    void fail(std::size_t place, Failure failure, Pass& pass);
    Task<void> prove(std::span<const std::size_t> places, Pass& pass);
    FetchResponse reply();

    Exchange& exchange_;
    Shared& shared_ = exchange_.shared();
    const FetchRequest& request_;
    FetchSession& session_;
    const std::vector<std::size_t> overdue_;  // what the last Fetch passed over, if that was long ago
    MonotonicTime began_ = exchange_.clock().now();
    std::chrono::milliseconds wait_{0};
    std::vector<TopicHandle> topics_;  // as in the session
    std::vector<Place> places_;        // likewise
    std::size_t bytes_max_ = 0;
    std::size_t share_ = 0;      // of bytes_max_, for each loop
    std::size_t reads_max_ = 0;  // likewise
    std::size_t enough_ = 0;     // so many bytes end the wait
    std::atomic<std::size_t> found_bytes_{0};
    std::atomic<bool> has_failure_{false};
    std::atomic<bool> lacks_storage_{false};  // a loop has ended its wait before the storage answered
    std::atomic<bool> has_sought_memory_{false};
    Mutex mutex_;
    std::map<Code, std::string> reasons_ MR_GUARDED_BY(mutex_);  // one for each code, for the log
};

Task<std::vector<Group>> Fetching::find_partitions() {
    std::vector<Code> codes;
    for (const std::string& name : session_.topics) {
        Target first{co_await exchange_.find_topic(name, Permission::kRead), 0};
        topics_.push_back(std::move(first.topic));
        codes.push_back(first.failure ? first.failure.code : Code::kUnknownTopicOrPartition);
        if (!first.failure) continue;
        const MutexLock lock{mutex_};
        reasons_.try_emplace(first.failure.code, std::move(first.failure.message));
    }
    std::vector<Group> groups;
    std::vector<std::size_t> group_of(exchange_.loop().shard.containers().size(), SIZE_MAX);
    places_.resize(session_.partitions.size());
    for (std::size_t place = 0; place < places_.size(); ++place) {
        const FetchSession::Wanted& wanted = session_.partitions[place];
        const TopicHandle& topic = topics_[wanted.topic];
        if (!topic || wanted.index < 0 || std::cmp_greater_equal(wanted.index, topic->partitions.size())) {
            places_[place].code = codes[wanted.topic];
            has_failure_ = true;
            continue;
        }
        const Topic::Partition& partition = topic->partitions[static_cast<std::size_t>(wanted.index)];
        places_[place].partition = &partition;
        std::size_t& group = group_of[partition.container.number()];
        if (group == SIZE_MAX) {
            Loop* const home = &exchange_.loop().home_of(partition.container);
            group = static_cast<std::size_t>(std::ranges::find(groups, home, &Group::loop) - groups.begin());
            if (group == groups.size()) groups.push_back({home, {}});
        }
        groups[group].places.push_back(place);
    }
    co_return groups;
}

Task<FetchResponse> Fetching::run() {
    // A request of a few bytes may stand for a large session.
    if (!exchange_.holds_memory()) {
        if (!co_await exchange_.reserve(session_.partitions.size() * sizeof(Place))) co_return FetchResponse{};
    }
    wait_ = exchange_.wait_of(request_.max_wait_ms, exchange_.holds_memory() ? kLargeFetchWaitMax : kFetchWaitMax);
    if (wait_ >= kLargeFetchWaitMax && session_.partitions.size() >= kWideFetch)
        began_ -= began_.time_since_epoch() % kFetchBeat;
    const std::vector<Group> groups = co_await find_partitions();
    if (groups.empty()) {
        // A consumer without partitions would otherwise ask again without a pause.
        if (places_.empty())
            co_await exchange_.run_on(exchange_.loop(),
                                      [this](Subrequest& subrequest) { return subrequest.wait_until(began_ + wait_); });
        co_return reply();
    }

    // The size is not known yet, so the request only waits for earlier debts.
    const Deadline pay_by{std::max(began_ + wait_, exchange_.clock().now() + kPassLimit)};
    const auto permit = co_await exchange_.pay(RequestKind::kRead, {.read = 1}, 0, pay_by);
    if (!permit) {
        // A session begins with a reply that names all its partitions.
        if (request_.session_epoch == 0) session_ = {};
        co_return FetchResponse{.throttle_time_ms = exchange_.throttle_time_ms(), .session_id = session_.id};
    }
    bytes_max_ = std::min({static_cast<std::size_t>(std::max(request_.max_bytes, 0)), kFetchBytesMax,
                           shared_.cached_memory.bytes_max() / 3});
    // Small replies let the consumers of a scope take turns.
    if (permit->tenant) bytes_max_ = std::min<std::uint64_t>(bytes_max_, permit->budget().read_per_second() / 8);
    share_ = bytes_max_ / groups.size();
    reads_max_ = kReadsAtOnce / groups.size() + 1;
    if (request_.min_bytes > 0 && !has_failure_)
        enough_ = std::min(static_cast<std::size_t>(request_.min_bytes), share_ / 2 + 1);

    co_await run_all(groups);
    // A short wait is prolonged on all loops, so that a record on any of them still ends it.
    if (lacks_storage_ && found_bytes_ == 0 && !has_failure_ && wait_ < kLargeFetchWaitMax) {
        began_ = exchange_.clock().now();
        wait_ = kPassLimit;
        enough_ = 1;
        co_await run_all(groups);
    }
    FetchResponse response = reply();
    if (permit->tenant) permit->budget().settle_read(1, found_bytes_, exchange_.clock().now());
    co_return response;
}

Task<void> Fetching::run_all(std::span<const Group> groups) {
    Gate subrequests;
    const auto run_group = [this](const Group& group) -> Task<void> {
        co_await exchange_.run_on(*group.loop,
                                  [&](Subrequest& subrequest) { return read_and_wait(subrequest, group.places); });
        if (found_bytes_ > 0 || has_failure_) exchange_.cancel();
    };
    for (const Group& other : groups.subspan(1))
        subrequests.spawn(exchange_.loop().sliced, [&] { return run_group(other); });
    co_await run_group(groups.front());
    co_await subrequests.close();
}

Task<void> Fetching::read_and_wait(Subrequest& subrequest, std::span<const std::size_t> places) {
    Clock& clock = subrequest.clock();
    const bool is_alone = places.size() == places_.size();
    const MonotonicTime storage_until =
        is_alone && wait_ < kLargeFetchWaitMax ? clock.now() + kPassLimit : began_ + wait_;
    bool may_await_load = !overdue_.empty();
    for (std::size_t counted = 0;;) {
        Pass pass{subrequest, Deadline::after(clock, kPassLimit)};
        pass.may_await_load = std::exchange(may_await_load, false);
        pass.containers.resize(subrequest.loop().shard.containers().size());
        for (const std::size_t place : places) {
            const ContainerId id = places_[place].partition->container;
            ContainerHandle& container = pass.containers[id.number()];
            if (!container) container = subrequest.find(id);
            if (!container)
                fail(place, not_leader(), pass);
            else if ((!is_in_prelude(place) || check_prelude(place, pass)) && !watch_if_quiet(place, pass))
                co_await read(place, pass);
        }
        // The difference may wrap around, which subtracts.
        found_bytes_ += pass.bytes - std::exchange(counted, pass.bytes);
        const bool awaits_storage = pass.loading > 0 && found_bytes_ == 0;
        // If every partition is being read, the wait delays none, and the client learns of the storage's error.
        const MonotonicTime until = !awaits_storage               ? began_ + wait_
                                    : pass.reads < places_.size() ? storage_until
                                                                  : began_ + kFetchWaitMax;
        const bool is_done = pass.has_failure || pass.is_full || (found_bytes_ >= enough_ && !awaits_storage) ||
                             subrequest.is_cancelled() || clock.now() >= until;
        // While there are too few bytes, a pass for each append would read the same ones again and again.
        if (is_done || pass.bytes > 0) pass.waiters.clear();
        if (is_done && awaits_storage && !is_alone) lacks_storage_ = true;
        if (is_done) co_return co_await prove(places, pass);
        for (std::size_t i = 0; i < places.size() && pass.bytes > 0; ++i) places_[places[i]].part.reset();
        const auto pause = std::clamp(wait_ / 10, std::chrono::milliseconds{5}, std::chrono::milliseconds{100});
        co_await subrequest.wait_until(pass.lags ? std::min(until, clock.now() + pause) : until);
        if ((subrequest.is_cancelled() || clock.now() >= until) && pass.still_stands())
            co_return co_await prove(places, pass);
    }
}

bool Fetching::watch_if_quiet(std::size_t place, Pass& pass) {
    Place& one = places_[place];
    const FetchSession::Wanted& wanted = session_.partitions[place];
    WatchedPartitions::Tail* const tail = exchange_.port()
                                              .on(pass.subrequest.loop())
                                              .watched.tail_of(*pass.containers[one.partition->container.number()],
                                                               topic_of(place), static_cast<std::size_t>(wanted.index));
    pass.watcher = tail == nullptr ? nullptr : &pass.wait_in(tail->waiters);
    if (tail == nullptr) return false;
    pass.bit = tail->bit;
    pass.watcher->tails |= tail->bit;
    pass.is_quiet = pass.is_quiet && tail->is_current;
    one.ends = tail->ends;
    return wanted.offset == one.ends.end;
}

Task<void> Fetching::read(std::size_t place, Pass& pass) {
    Place& one = places_[place];
    const ContainerHandle& container = pass.containers[one.partition->container.number()];
    Loop& loop = pass.subrequest.loop();
    pass.is_quiet = false;
    topics::FetchRequest request{session_.partitions[place].offset,
                                 std::min(asked_bytes(place), share_ - std::min(share_, pass.bytes)), pass.bytes == 0,
                                 request_.isolation_level == Isolation::kReadCommitted};
    const WatchedPartitions::ReadKey key{one.partition, request.offset, std::min(asked_bytes(place), share_),
                                         request.committed};
    std::shared_ptr<WatchedPartitions::Read> read = exchange_.port().on(loop).watched.find_read(key);
    const bool was_dropped = read && read->is_dropped;
    if (read && read->fetched) {
        const topics::Fetched& old = *read->fetched;
        // Records must not outlive their truncation, and the first read must get a batch of any size.
        const bool is_useless =
            old.status == topics::Status::kOk &&
            (old.start_offset != topics::PartitionView{*container, one.partition->name}.start.number() ||
             (old.bytes == 0 && !read->is_whole && pass.reads == 0));
        if (was_dropped || is_useless || read->container.lock() != container) {
            exchange_.port().on(loop).watched.forget_read(key);
            read = nullptr;
        }
    }
    const bool may_start = pass.reads < reads_max_ && (request.bytes_max > 0 || request.first_whole);
    if (!read && is_in_prelude(place)) {
        if (may_start)
            read = exchange_.port().on(loop).watched.start_read(key, container, topic_of(place), pass.reads == 0,
                                                                &shared_.preludes);
    } else if (!read) {
        request.waker = &pass.wakers.emplace_front(pass.subrequest);
        Part part{loop.partitions.fetch_now(*container, one.partition->name, request), {}};
        // A slow consumer that always finds other records would never get these. Another loop's answer must not end
        // this wait, so it does not use the subrequest.
        if (part.fetched.is_loading && request.bytes_max > 0 && pass.may_await_load &&
            std::ranges::count(overdue_, hash_of(place)) > 0) {
            pass.may_await_load = false;
            while (part.fetched.is_loading && !pass.deadline.passed(pass.subrequest.clock())) {
                co_await sleep_for(pass.subrequest.clock(), std::chrono::milliseconds{5});
                if (!request.waker->is_linked())
                    part.fetched = loop.partitions.fetch_now(*container, one.partition->name, request);
            }
        }
        request.waker = nullptr;
        one.is_loading = part.fetched.is_loading;
        if (part.fetched.status != topics::Status::kNotCached)
            co_return co_await take_cached(place, request, std::move(part), pass);
        if (!part.fetched.is_loading && may_start)
            read = exchange_.port().on(loop).watched.start_read(key, container, topic_of(place), pass.reads == 0);
    }
    pass.unwatch();
    // A consumer that polls too rarely to collect a read would otherwise never get this partition.
    if (read && was_dropped && !pass.deadline.passed(pass.subrequest.clock()))
        co_await read->ended.wait_until(pass.subrequest.clock(), pass.deadline.when());
    if (read) ++pass.reads;
    if (read && read->fetched) co_return take_read(place, key, *read, pass);
    ++pass.loading;
    if (read) pass.wait_in(read->waiters);
}

Task<void> Fetching::take_cached(std::size_t place, topics::FetchRequest request, Part part, Pass& pass) {
    MemoryBudget& budget = shared_.cached_memory;
    const std::size_t bytes = part.fetched.bytes;
    // Any later wait could be for memory that this Fetch holds itself, perhaps on another loop.
    const bool may_wait = bytes > 0 && !has_sought_memory_.exchange(true) && pass.bytes == 0;
    if (bytes > 0) part.grant = budget.try_take(std::min(bytes, budget.bytes_max()));
    if (bytes > 0 && !part.grant) {
        part.fetched = {};
        part.fetched.status = topics::Status::kNotCached;
        if (may_wait && !pass.deadline.passed(pass.subrequest.clock()))
            part.grant = co_await take_memory(budget, bytes, pass.subrequest.clock(), pass.deadline);
        const Topic::Partition& partition = *places_[place].partition;
        request.bytes_max = std::min(request.bytes_max, bytes);
        if (part.grant)
            part.fetched = co_await pass.subrequest.loop().partitions.fetch(
                pass.containers[partition.container.number()], partition.name, request);
    }
    take(place, std::move(part), pass);
}

void Fetching::take_read(std::size_t place, const WatchedPartitions::ReadKey& key, WatchedPartitions::Read& read,
                         Pass& pass) {
    WatchedPartitions& watched = exchange_.port().on(pass.subrequest.loop()).watched;
    const topics::Fetched& fetched = *read.fetched;
    const bool fits = fetched.bytes == 0 ? read.is_whole || fetched.status != topics::Status::kOk
                                         : pass.bytes == 0 || pass.bytes + fetched.bytes <= share_;
    // Waiting for more bytes would mean reading these again.
    pass.is_full = pass.is_full || fetched.bytes > 0;
    pass.lags = true;
    // Another Fetch may have been faster.
    if (!fits || read.is_dropped || watched.find_read(key).get() != &read) return;
    watched.forget_read(key);
    if (fetched.error && is_in_prelude(place)) return fail(place, prelude_failure(*fetched.error), pass);
    Part part{std::move(*read.fetched), std::move(read.grant)};
    if (part.fetched.bytes > 0) has_sought_memory_ = true;
    if (auto grant = shared_.cached_memory.try_take(part.fetched.bytes)) part.grant = std::move(grant);
    // The partition may have grown since, and a consumer must not see its end go back.
    part.fetched.end_offset = std::max(part.fetched.end_offset, places_[place].ends.end);
    part.fetched.stable_offset = std::max(part.fetched.stable_offset, places_[place].ends.stable);
    take(place, std::move(part), pass);
}

// A prelude's segments lie in any containers, but that of the partition says whether this node leads it.
bool Fetching::check_prelude(std::size_t place, Pass& pass) {
    const Topic::Partition& partition = *places_[place].partition;
    const auto described = topics::Partitions::describe(*pass.containers[partition.container.number()], partition.name);
    Failure failure = failure_of(described, pass.subrequest.loop());
    if (described.status == topics::Status::kOk &&
        partition.start(described.start_offset) > session_.partitions[place].offset)
        failure = {Code::kOffsetOutOfRange};
    if (failure) fail(place, failure, pass);
    return !failure;
}

void Fetching::take(std::size_t place, Part part, Pass& pass) {
    const topics::Fetched& fetched = part.fetched;
    if (Failure failure = failure_of(fetched, pass.subrequest.loop())) return fail(place, std::move(failure), pass);
    Place& one = places_[place];
    if (fetched.status == topics::Status::kOk) {
        one.ends = ends_in(fetched);
        if (fetched.bytes == 0 && !fetched.has_more) return;
    }
    pass.unwatch();
    pass.lags = true;
    if (fetched.bytes == 0) return;
    pass.is_full = pass.is_full || fetched.has_more;
    pass.bytes += fetched.bytes;
    pass.containers[one.partition->container.number()]->count_served(one.partition->name, fetched.bytes);
    one.part = std::make_unique<Part>(std::move(part));
}

void Fetching::fail(std::size_t place, Failure failure, Pass& pass) {
    places_[place].code = failure.code;
    has_failure_ = pass.has_failure = true;
    const MutexLock lock{mutex_};
    reasons_.try_emplace(failure.code, std::move(failure.message));
}

// A consumer takes an empty reply for the end, and may reset its offset after an error. Records need no proof, and
// need not wait for the proof that another partition has none.
Task<void> Fetching::prove(std::span<const std::size_t> places, Pass& pass) {
    const bool proves_all = found_bytes_ == 0 && !MR_MUTANT("kafka.empty_fetch_without_proof");
    const auto number_of = [this](std::size_t place) { return places_[place].partition->container.number(); };
    std::vector<bool> has_failure(pass.containers.size());
    for (std::size_t i = 0; i < places.size() && pass.has_failure; ++i) {
        const Code code = places_[places[i]].code;
        if (code == Code::kOffsetOutOfRange || code == Code::kUnknownTopicOrPartition)
            has_failure[number_of(places[i])] = true;
    }
    std::vector<std::pair<std::size_t, container::Dependency>> proofs;
    for (std::size_t number = 0; number < pass.containers.size(); ++number) {
        if (pass.containers[number] && (proves_all || has_failure[number]))
            proofs.emplace_back(number, pass.containers[number]->fact(container::Lsn{}));
    }
    const Deadline deadline = Deadline::after(pass.subrequest.clock(), kProofLimit);
    for (const auto& [number, proof] : proofs) {
        if (found_bytes_ > 0 && !has_failure[number]) continue;
        if (!co_await pass.subrequest.settle(pass.containers[number], proof, deadline)) continue;
        for (const std::size_t place : places) {
            if (number_of(place) == number && !places_[place].part) fail(place, not_leader(), pass);
        }
    }
}

FetchResponse Fetching::reply() {
    FetchResponse response{.throttle_time_ms = exchange_.throttle_time_ms(), .session_id = session_.id};
    std::size_t bytes = 0;
    std::uint32_t last_topic = UINT32_MAX;
    std::vector<std::size_t>& passed_over = exchange_.fetch_connection().passed_over;
    for (std::size_t place = 0; place < places_.size(); ++place) {
        Place& one = places_[place];
        FetchSession::Wanted& wanted = session_.partitions[place];
        if (one.is_loading && passed_over.size() < kPassedOverMax) passed_over.push_back(hash_of(place));
        // Each loop has taken its first batch whole, but only the reply's first may exceed the limit.
        if (one.part && bytes > 0 && bytes + one.part->fetched.bytes > bytes_max_) one.part.reset();
        PartitionEnds ends;
        if (one.code == Code::kNone) ends = {one.partition->start(one.ends.start), one.ends.stable, one.ends.end};
        wanted.was_served = one.part || one.code != Code::kNone;
        if (std::exchange(wanted.told, ends) == ends && !wanted.was_served && request_.session_epoch > 0) continue;

        if (std::exchange(last_topic, wanted.topic) != wanted.topic) {
            response.responses.push_back({session_.topics[wanted.topic]});
            std::size_t end = place + 1;
            while (request_.session_epoch <= 0 && end < places_.size() && session_.partitions[end].topic == last_topic)
                ++end;
            response.responses.back().partitions.reserve(end - place);
        }
        auto& partition = response.responses.back().partitions.emplace_back();
        partition.partition_index = wanted.index;
        if (one.code == Code::kNotLeaderOrFollower && one.partition != nullptr)
            exchange_.misdirections().note_refused(one.partition->container.number(), exchange_.received_at());
        if (one.code != Code::kNone) {
            const bool is_unknown =
                one.code == Code::kKafkaStorageError && exchange_.version() < kFirstFetchWithStorageError;
            const MutexLock lock{mutex_};
            partition.error_code = exchange_.note(
                {is_unknown ? Code::kNotLeaderOrFollower : one.code, std::exchange(reasons_[one.code], {})});
            continue;
        }
        partition.high_watermark = ends.end;
        partition.last_stable_offset = ends.stable;
        partition.log_start_offset = ends.start;
        if (request_.isolation_level == Isolation::kReadCommitted) partition.aborted_transactions.emplace();
        if (!one.part) continue;
        bytes += one.part->fetched.bytes;
        for (const topics::AbortedTransaction& aborted : one.part->fetched.aborted)
            partition.aborted_transactions->push_back({aborted.producer, aborted.first_offset});
        partition.records.parts = std::move(one.part->fetched.pieces);
        exchange_.keep(std::move(one.part->grant));
    }
    // Without a session, the client gives each partition its turn.
    if (session_.id != 0 && !response.responses.empty()) session_.rotate();
    found_bytes_ = bytes;
    exchange_.port().metrics.fetched_bytes.add(bytes);
    return response;
}

}  // namespace

Task<FetchResponse> serve(Exchange& exchange, FetchRequest request) {
    const auto refusal = [&](Code code) { return FetchResponse{.error_code = exchange.note({code})}; };
    FetchConnection& connection = exchange.fetch_connection();
    std::vector<std::size_t> overdue = std::exchange(connection.passed_over, {});
    if (connection.answered >= exchange.clock().now() - kSlowConsumerPause) overdue.clear();
    auto& table = exchange.port().fetch_sessions;
    const auto key_of = [&caller = exchange.caller()](std::int32_t id) {
        return KeptFetchSession::Key{caller.scope, caller.name(), id};
    };
    auto kept = request.session_id == 0 ? nullptr : table.find(key_of(request.session_id));
    const bool continues = request.session_epoch != -1 && request.session_epoch != 0;
    FetchSession session;
    if (continues) {
        const Code code = kept ? kept->take(request.session_epoch, session) : Code::kFetchSessionIdNotFound;
        if (code != Code::kNone) co_return refusal(code);
    } else {
        table.remove(std::exchange(kept, nullptr));
    }
    if (request.session_epoch == 0) {
        table.remove(connection.opened.lock());
        do session.id = 1 + static_cast<std::int32_t>(exchange.loop().runtime.random.next() % INT32_MAX);
        while (table.find(key_of(session.id)));
        connection.opened = kept = std::make_shared<KeptFetchSession>(key_of(session.id));
        table.put(kept);
    }

    session.update(request);
    session.epoch = session.epoch % INT32_MAX + 1;
    if (kept && !session.fit_into(exchange.port().session_memory)) {
        table.remove(kept);
        if (continues) co_return refusal(Code::kFetchSessionIdNotFound);
        // With the id 0, the client names all its partitions again.
        session.id = 0;
    }
    request.topics.clear();
    request.forgotten_topics_data.clear();
    Fetching fetching{exchange, request, session, std::move(overdue)};
    FetchResponse response = co_await fetching.run();
    if (session.id == 0)
        table.remove(kept);
    else
        kept->put(std::move(session));
    connection.answered = exchange.clock().now();
    co_return response;
}

}  // namespace millrace::kafka::port
