// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/bookie_watch.h"

#include <algorithm>
#include <utility>

#include "common/telemetry/log.h"
#include "segmentstore/log/ledger/gone_bookies.h"

namespace millrace::ledger {

// Counts an outstanding call against its connection.
class BookieWatch::Call {
public:
    Call(BookieWatch& watch, const ConnectionPtr& connection) : watch_{watch}, key_{connection.get()} {
        auto traffic = std::ranges::find(watch_.traffic_, key_, &Traffic::key);
        if (traffic == watch_.traffic_.end())
            traffic = watch_.traffic_.insert(
                traffic, {.key = key_, .connection = connection, .heard = watch_.runtime_.clock.now()});
        ++traffic->owed;
    }
    Call(Call&& other) noexcept : watch_{other.watch_}, key_{std::exchange(other.key_, nullptr)} {}
    ~Call() {
        if (key_ == nullptr) return;
        const auto traffic = std::ranges::find(watch_.traffic_, key_, &Traffic::key);
        traffic->heard = watch_.runtime_.clock.now();
        if (--traffic->owed == 0) watch_.traffic_.erase(traffic);
    }

private:
    BookieWatch& watch_;
    const BookieConnection* key_;
};

BookieWatch::BookieWatch(Runtime runtime, Bookies& bookies, std::chrono::nanoseconds max_wait, BookieWatch* main)
    : runtime_{std::move(runtime)}, bookies_{bookies}, max_wait_{max_wait}, main_{main} {
    if (main_ == nullptr) check_registrations();
}

void BookieWatch::start() {
    gate_.spawn(runtime_.executor, [this] { return tick_loop(); });
}

Task<void> BookieWatch::close() {
    closing_ = true;
    gate_.shut();
    close_.notify_all();
    std::vector<ConnectionPtr> busy;
    for (const Traffic& traffic : traffic_) busy.push_back(traffic.connection.lock());
    for (const ConnectionPtr& connection : busy)
        if (connection) connection->close();
    co_await gate_.close();
}

Task<Result<ConnectionPtr>> BookieWatch::connect(BookieId bookie) {
    Result<ConnectionPtr> connected = co_await bookies_.connect(bookie, Deadline::after(runtime_.clock, kAnswerTime));
    if (main_ != nullptr) co_return connected;
    if (!connected && !connected.error().is(ErrorCode::kClosed)) known_[bookie].reason = connected.error().detail();
    if (connected) known_[bookie].connection = *connected;
    co_return connected;
}

void BookieWatch::begin_add(const ConnectionPtr& connection, LedgerId ledger, EntryId entry, std::vector<Bytes> encoded,
                            Purpose purpose, BookieConnection::Added done) {
    Result<Gate::Pass> pass = gate_.enter();
    if (!pass) return;
    auto answered = [pass = std::move(*pass), connection = connection, call = Call{*this, connection},
                     done = std::move(done)](Result<void> added) mutable {
        // Apache's bookies give no name. Such a bookie shows only now that it is not the wanted one.
        if (!added && added.error().is(ErrorCode::kPermissionDenied)) connection->close();
        done(std::move(added));
    };
    connection->begin_add(ledger, entry, std::move(encoded), purpose, std::move(answered));
}

Task<Result<Entry>> BookieWatch::read(ConnectionPtr connection, LedgerId ledger, EntryId entry, Fence fence) {
    const Call call{*this, connection};
    co_return co_await connection->read(ledger, entry, fence);
}

Task<Result<Entry>> BookieWatch::read_soon(ConnectionPtr connection, LedgerId ledger, EntryId entry) {
    const auto answer = std::make_shared<OneShot<Result<Entry>>>();
    spawn([this, answer, connection, ledger, entry]() -> Task<void> {
        answer->set(co_await read(connection, ledger, entry, Fence::kNo));
    });
    if (closed() && !answer->is_set()) co_return Error{ErrorCode::kClosed, "the process ends"};
    auto in_time = co_await answer->wait_until(runtime_.clock, runtime_.clock.now() + kAnswerTime);
    if (!in_time) co_return Error{ErrorCode::kTimedOut, "bookie " + connection->bookie() + " does not answer"};
    co_return std::move(*in_time);
}

void BookieWatch::learn(const BookieId& bookie, UniqueFunction<void(BookieWatch&, Known&)> change) {
    if (main_ == nullptr) return change(*this, known_[bookie]);
    post(main_->runtime_.executor,
         [main = main_, bookie, change = std::move(change)]() mutable { main->learn(bookie, std::move(change)); });
}

void BookieWatch::suspect(const BookieId& bookie, std::string reason) {
    learn(bookie, [bookie, reason = std::move(reason)](BookieWatch& watch, Known& known) {
        if (!known.suspect) MR_LOG_WARN("bookie is suspect", {"bookie", bookie}, {"reason", reason});
        watch.begin_probation(known, known.was_full, reason);
    });
}

void BookieWatch::note_full(const BookieId& bookie) {
    learn(bookie, [](BookieWatch&, Known& known) { known.was_full = true; });
}

void BookieWatch::trust(const BookieId& bookie) {
    learn(bookie, [](BookieWatch&, Known& known) { known.suspect = false; });
}

void BookieWatch::know(const BookieId& bookie) {
    learn(bookie, [](BookieWatch& watch, Known& known) { known.needed_at = watch.runtime_.clock.now(); });
}

void BookieWatch::begin_probation(Known& known, bool is_brief, std::string reason) {
    const MonotonicTime now = runtime_.clock.now();
    known.probation_end =
        std::max(known.suspect ? known.probation_end : now, now + (is_brief ? kBriefProbation : kProbation));
    known.suspect = true;
    known.sound_since = now;
    known.reason = std::move(reason);
}

bool BookieWatch::is_suspect(const BookieId& bookie) const {
    const auto known = known_.find(bookie);
    return known == known_.end() || known->second.suspect || !known->second.writable;
}

std::vector<BookieId> BookieWatch::sound_bookies() const {
    std::vector<BookieId> sound;
    for (const auto& [bookie, known] : known_)
        if (known.writable && !known.suspect) sound.push_back(bookie);
    return sound;
}

std::vector<BookieId> BookieWatch::choose(std::size_t copies, std::size_t at_least,
                                          const std::set<std::string>& shunned) {
    check_registrations();
    std::vector<BookieId> sound = sound_bookies();
    for (std::size_t left = sound.size(); left > 1; --left)
        std::swap(sound[left - 1], sound[runtime_.random.between(0, left)]);
    std::vector<BookieId> members = spread_over_zones(bookies_, sound, copies, shunned);
    std::multimap<MonotonicTime, BookieId> suspects;  // the longest without trouble first
    for (const auto& [bookie, known] : known_)
        if (known.writable && known.suspect) suspects.emplace(known.sound_since, bookie);
    for (const auto& [since, bookie] : suspects)
        if (members.size() < at_least) members.push_back(bookie);
    return members;
}

Task<std::vector<BookieId>> BookieWatch::choose_reachable(std::size_t copies, std::size_t at_least) {
    std::set<BookieId> unreachable;
    // Each silent bookie costs kAnswerTime, and a lost zone may have many. So give up on a zone after its second one.
    // The log returns to the zone in the background if that was wrong.
    std::set<std::string> failed_once, shunned;
    for (;;) {
        std::vector<BookieId> members = choose(copies, at_least, shunned);
        std::erase_if(members, [&](const BookieId& bookie) { return unreachable.contains(bookie); });
        const std::size_t before = unreachable.size();
        for (const BookieId& bookie : members) {
            const Result<ConnectionPtr> connected = co_await connect(bookie);
            if (connected) continue;
            if (closed()) co_return std::vector<BookieId>{};
            unreachable.insert(bookie);
            suspect(bookie, connected.error().detail());
            const std::string zone = bookies_.zone_of(bookie);
            if (!zone.empty() && !failed_once.insert(zone).second) shunned.insert(zone);
        }
        if (unreachable.size() == before) co_return members;
    }
}

// Logs ask after every answer of a bookie, so this must not visit all bookies of a large cluster.
std::size_t BookieWatch::sound(std::size_t copies) const {
    std::size_t count = 0;
    for (auto one = known_.begin(); one != known_.end() && count < copies; ++one)
        count += one->second.writable && !one->second.suspect;
    return count;
}

bool BookieWatch::can_spread_better(const std::vector<BookieId>& members) {
    const Crowding present = crowding(members);
    if (present == Crowding{}) return false;
    const auto [least, is_new] = least_crowding_.try_emplace(members.size());
    if (is_new) {
        const std::vector<BookieId> best = spread_over_zones(bookies_, sound_bookies(), members.size());
        if (best.size() == members.size()) least->second = crowding(best);
    }
    return least->second && *least->second < present;
}

std::size_t BookieWatch::count_writable() const {
    return static_cast<std::size_t>(std::ranges::count_if(known_, [](const auto& one) { return one.second.writable; }));
}

bool BookieWatch::can_leave(const BookieId& bookie, std::size_t at_least) const {
    return bookies_.is_retiring(bookie) && count_writable() >= at_least;
}

bool BookieWatch::can_replace(const BookieId& bookie, std::size_t at_least) const {
    const auto known = known_.find(bookie);
    return (known == known_.end() || !known->second.writable) && count_writable() >= at_least;
}

std::string BookieWatch::missing() const {
    std::string missing;
    for (const auto& [bookie, known] : known_) {
        if (known.writable && !known.suspect) continue;
        if (!missing.empty()) missing += ", ";
        missing += bookie + " (" + (!known.writable ? "not registered as writable" : known.reason) + ")";
    }
    return missing;
}

std::shared_ptr<void> BookieWatch::every_tick(Ticker ticker) {
    const auto kept = std::make_shared<Ticker>(std::move(ticker));
    tickers_.push_back(kept);
    return kept;
}

Task<void> BookieWatch::tick_loop() {
    while (!closing_) {
        const MonotonicTime next = runtime_.clock.now() + kTick;
        while (!closing_ && runtime_.clock.now() < next) co_await close_.wait_until(runtime_.clock, next);
        if (!closing_) tick();
    }
}

void BookieWatch::tick() {
    check_registrations();
    forget_oldest_gone(known_, [](const Known& known) {
        return known.writable || known.probing ? std::nullopt : std::optional{known.needed_at};
    });
    least_crowding_.clear();
    close_silent();
    std::erase_if(tickers_, [](const auto& ticker) { return ticker.expired(); });
    // Iterate over a copy, because a ticker may add or remove tickers.
    const std::vector<std::weak_ptr<Ticker>> tickers = tickers_;
    for (const auto& weak : tickers)
        if (const auto ticker = weak.lock()) (*ticker)();
}

void BookieWatch::check_registrations() {
    const std::vector<BookieId> writable = bookies_.writable();
    const std::set<BookieId> now{writable.begin(), writable.end()};
    for (const BookieId& bookie : now) know(bookie);
    for (auto& [bookie, known] : known_) {
        const bool is_writable = now.contains(bookie);
        const bool is_new = !std::exchange(known.looked_up, true);
        if (is_writable && !is_new && !known.writable && !known.retired) {
            const ConnectionPtr connection = known.connection.lock();
            const bool kept_running = connection && connection->is_open();
            begin_probation(known, known.was_full || kept_running, "it came back a moment ago");
        }
        known.writable = is_writable;
        known.retired = !is_writable && (known.retired || bookies_.is_retiring(bookie));
        // After its probation, a suspect must also answer a probe.
        if (!known.writable || !known.suspect || known.probing || runtime_.clock.now() < known.probation_end) continue;
        known.probing = true;
        spawn([this, bookie] { return probe(bookie); });
    }
}

Task<void> BookieWatch::probe(BookieId bookie) {
    const Result<ConnectionPtr> connected = co_await connect(bookie);
    Known& known = known_[bookie];
    known.probing = false;
    if (connected)
        known.suspect = known.was_full = false;
    else
        begin_probation(known, false, known.reason);
}

void BookieWatch::close_silent() {
    std::vector<ConnectionPtr> silent;
    for (const Traffic& traffic : traffic_)
        if (runtime_.clock.now() - traffic.heard >= max_wait_) silent.push_back(traffic.connection.lock());
    for (const ConnectionPtr& connection : silent) {
        if (!connection) continue;
        MR_LOG_WARN("bookie does not answer", {"bookie", connection->bookie()});
        connection->close();
    }
}

}  // namespace millrace::ledger
