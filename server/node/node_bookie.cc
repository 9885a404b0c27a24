// SPDX-License-Identifier: Apache-2.0
#include "server/node/node_bookie.h"

#include <algorithm>
#include <utility>

#include "common/runtime/with_network.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/bookie_protocol/ledger_paths.h"
#include "segmentstore/log/bookie_protocol/service_info.h"

namespace millrace::server {
namespace {

// Each change of the report costs a write to ZooKeeper.
constexpr std::chrono::seconds kCountEvery{10};
constexpr std::chrono::seconds kPinningEvery{1};
// Ending a smaller ledger early is not worth an object in long-term storage.
constexpr std::uint64_t kPinningBytesMin = 64 * 1024;
// Writers may add this much before all nodes know that a bookie is nearly full. A small journal uses a fifth of its
// size instead.
constexpr std::uint64_t kMarginBytes = 512ull * 1024 * 1024;

bool is_nearly_full(const bookie::BookieStatus& status) {
    return status.full || status.nearly_full || (status.free_bytes < kMarginBytes && status.used_bytes > kMarginBytes);
}

}  // namespace

NodeBookie::NodeBookie(Runtime runtime, metadata::Sessions& sessions, cluster::View& view, cluster::NodeId node,
                       std::string host, NodeBookieOptions options)
    : runtime_{with_network(runtime, options.network)},
      sessions_{sessions},
      view_{view},
      node_{node},
      id_{built_in_bookie(node)},
      host_{std::move(host)},
      options_{std::move(options)},
      bookies_{runtime_,
               sessions,
               view,
               options_.store.password,
               std::bind_front(&NodeBookie::connect_locally, this),
               options_.apache_network} {}

Task<Result<void>> NodeBookie::start() {
    const bool is_wanted = options_.log != cluster::LogKind::kBookKeeper;
    const Result<std::vector<std::string>> files = co_await runtime_.disk.list(options_.store.directory);
    Result<void> started = ok();
    if (is_wanted || files || !files.error().is(ErrorCode::kNotFound)) started = co_await open();
    if (started && (is_wanted || (store_ && store_->status().ledgers > 0))) started = co_await serve();
    // A journal that has failed answers later calls only with kClosed, which hides the cause.
    if (!started) co_return failure_.value_or(started.error());
    gate_.spawn(runtime_.executor, [this] { return keep(); });
    co_return ok();
}

Task<Result<void>> NodeBookie::open() {
    bookie::BookieOptions options = options_.store;
    options.id = id_;
    options.on_failure = [this](const Error& error) {
        failure_ = error;
        view_.wake();
    };
    MR_CO_TRY(store_, co_await bookie::Bookie::open(runtime_, std::move(options)));
    co_return ok();
}

Task<Result<void>> NodeBookie::serve() {
    if (options_.before_serving) MR_CO_TRY_VOID(co_await options_.before_serving(*store_));
    MR_CO_TRY(const Endpoint bound, co_await store_->listen(options_.listen));
    address_ = Endpoint{host_, bound.port};
    collector_.emplace(runtime_, sessions_, *store_, options_.collector);
    MR_LOG_INFO("the built-in bookie serves", {"bookie", id_}, {"address", address_->to_string()},
                {"ledgers", store_->status().ledgers});
    view_.wake();
    co_return ok();
}

Task<void> NodeBookie::keep() {
    while (!gate_.closed()) {
        const cluster::Settings& settings = view_.state().settings;
        if (settings.level == 0 || settings.log == cluster::LogKind::kBookKeeper) {
            start_error_.clear();
        } else if (!address_ && runtime_.clock.now() >= start_due_) {
            co_await start_late();
        }
        if (address_ && view_.is_registered_here(node_) && registered_in_ != view_.session()) {
            co_await register_for_tools();
        }
        if (!gate_.closed()) co_await view_.wait();
    }
}

// The node serves containers already, so it stays up even if its bookie cannot start.
Task<void> NodeBookie::start_late() {
    Result<void> started = ok();
    if (!store_) started = co_await open();
    if (started) started = co_await serve();
    start_due_ = runtime_.clock.now() + kStartAgainAfter;
    const std::string error = started ? "" : "the built-in bookie cannot start: " + started.error().detail();
    if (std::exchange(start_error_, error) != error && !started) {
        MR_LOG_WARN("the built-in bookie cannot start", {"reason", started.error().detail()});
    }
}

// BookKeeper's tools find a read-only bookie, but its clients place no ledgers there.
Task<void> NodeBookie::register_for_tools() {
    const std::shared_ptr<metadata::MetadataStore> session = view_.session();
    const std::string parent =
        "/bookkeeper" + std::string{bookkeeper::kAvailablePath} + "/" + std::string{bookkeeper::kReadOnlyName};
    const std::string path = parent + "/" + id_;
    // The previous process of this node may have left its entry.
    (void)co_await session->remove(path);
    const Result<metadata::ChangeId> made =
        co_await session->create(path, bookkeeper::encode_service_info(*address_), metadata::Lifetime::kEphemeral);
    if (made) {
        registered_in_ = session;
        co_return;
    }
    if (made.error().is(ErrorCode::kNotFound)) (void)co_await session->create(parent, "");
    if (!gate_.closed()) co_await sleep_for(runtime_.clock, cluster::View::kTick);
}

std::shared_ptr<ledger::BookieConnection> NodeBookie::connect_locally(const ledger::BookieId& bookie,
                                                                      const Runtime* loop) {
    if (bookie != id_ || !address_) return nullptr;
    if (loop != nullptr) return store_->connect(*loop);
    if (!local_ || !local_->is_open()) local_ = store_->connect();
    return local_;
}

std::optional<cluster::BookieReport> NodeBookie::follow(bool leaving) {
    bookies_.follow();
    loss_.follow();
    if (!address_) return std::nullopt;
    const bookie::BookieStatus status = store_->status();
    const MonotonicTime now = runtime_.clock.now();
    report_.address = *address_;
    report_.state = state(status, leaving);
    report_.nearly_full = is_nearly_full(status);
    if (now >= count_due_ || (status.ledgers == 0) != (report_.ledgers == 0)) {
        report_.ledgers = status.ledgers;
        // Each change wakes all nodes, so the figure may be a tenth off. A report of 0 would mean "unknown".
        const auto [less, more] = std::minmax(status.free_bytes, report_.free_bytes);
        if (more - less >= more / 10) report_.free_bytes = std::max<std::uint64_t>(status.free_bytes, 1);
        count_due_ = now + view_.state().pace() * kCountEvery;
    }
    if (now >= pinning_due_) {
        report_.pinning = pinning(status);
        pinning_due_ = now + kPinningEvery;
    }
    return report_;
}

// Without ZooKeeper no log is truncated, and no news of other bookies arrives. Assume that they fill as fast as this
// one.
bool NodeBookie::lacks_room() const { return bookies_.lack_room() || (report_.nearly_full && !view_.is_current()); }

cluster::BookieState NodeBookie::state(const bookie::BookieStatus& status, bool leaving) const {
    using enum cluster::BookieState;
    if (failure_) return kFailed;
    if (status.full) return kReadOnly;
    const bool is_drained = view_.state().map.drained.contains(node_) && bookies_.can_spare(node_);
    return leaving || is_drained ? kRetiring : kWritable;
}

// Chooses the ledgers that their logs should end and truncate: damaged ones, those that keep old files, and the larger
// ones once they take half of the space.
std::set<std::int64_t> NodeBookie::pinning(const bookie::BookieStatus& status) const {
    const bool has_room = !is_nearly_full(status) && status.used_bytes <= status.free_bytes;
    if (has_room && !status.has_pinning && status.damaged_ledgers == 0) return {};
    std::vector<bookie::HeldLedger> held = store_->ledgers();
    std::uint64_t bytes = 0;
    for (const bookie::HeldLedger& one : held) bytes += one.bytes;
    const bool is_short_of_space = is_nearly_full(status) || bytes > status.free_bytes;
    const std::uint64_t large = std::max<std::uint64_t>(kPinningBytesMin, bytes / (2 * held.size() + 1));
    std::ranges::sort(held, std::greater{}, [](const auto& one) { return std::pair{one.damaged, one.bytes}; });
    std::set<std::int64_t> chosen;
    for (const bookie::HeldLedger& one : held) {
        if (chosen.size() == cluster::NodeReport::kPinningMax) break;
        if (one.damaged || one.pinning || (is_short_of_space && one.bytes >= large)) chosen.insert(one.id.number());
    }
    return chosen;
}

Task<void> NodeBookie::released() {
    if (!collector_) co_return;
    collector_->speed_up();
    const Deadline deadline = Deadline::after(runtime_.clock, kReleaseTimeout);
    const auto can_logs_move = [this] {
        const cluster::ClusterState& state = view_.state();
        std::vector<ledger::BookieId> others = bookies_.writable();
        std::erase(others, id_);
        for (const auto& [node, member] : state.members)
            if (member.state == cluster::NodeState::kLeaving) std::erase(others, built_in_bookie(node));
        return view_.is_registered_here(node_) && others.size() >= state.settings.acks;
    };
    while (!failure_ && collector_->is_written_to(id_) && can_logs_move() && !deadline.passed(runtime_.clock)) {
        co_await view_.wait();
    }
}

// The bookie copies the ledgers that it still holds, so the collector must have seen the latest truncations first. The
// round that is running may have read older records.
std::function<std::string()> NodeBookie::sweep() {
    const std::uint64_t collected = collector_ ? collector_->clean_rounds() + 2 : 1;
    return [this, collected, erasing = false]() mutable -> std::string {
        if (!store_) return "";
        if (!erasing && collector_ && collector_->clean_rounds() < collected)
            return collector_->trouble().empty() ? "the bookie is removing old ledgers" : collector_->trouble();
        if (!erasing && !collector_ && store_->status().ledgers > 0) return "the bookie has not started";
        if (!std::exchange(erasing, true)) store_->erase();
        return store_->erasure_obstacle();
    };
}

std::string NodeBookie::trouble() const {
    if (!address_) return start_error_;
    if (lacks_room()) {
        return "too many bookies are nearly full, so writers wait. If long-term storage and ZooKeeper answer, free "
               "some "
               "space: 'millrace stream truncate' and 'millrace stream delete' still work";
    }
    for (const auto& [node, member] : view_.state().members) {
        if (node == node_ || !member.report.bookie || member.report.bookie->address != *address_) continue;
        return "node " + std::to_string(node) + " advertises the same address for its bookie, " +
               address_->to_string() + ". Give each node its own --advertise-inside or --ledger-port";
    }
    return collector_->trouble();
}

Task<void> NodeBookie::close() {
    gate_.shut();
    view_.wake();
    co_await gate_.close();
    co_await bookies_.close();
    co_await loss_.close();
    if (collector_) co_await collector_->close();
    if (store_) co_await store_->close();
}

}  // namespace millrace::server
