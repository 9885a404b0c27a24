// SPDX-License-Identifier: Apache-2.0
#include "server/node/cluster_bookies.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "common/base/text.h"
#include "segmentstore/log/ledger/bookies.h"
#include "segmentstore/log/ledger/gone_bookies.h"

namespace millrace::server {
namespace {

using cluster::BookieState;
using ledger::BookieId;

constexpr std::string_view kBuiltInPrefix = "mr-";

}  // namespace

BookieId built_in_bookie(cluster::NodeId node) { return std::string{kBuiltInPrefix} + std::to_string(node); }

bool is_built_in(const BookieId& bookie) {
    return bookie.starts_with(kBuiltInPrefix) && bookie.size() > kBuiltInPrefix.size() &&
           bookie.find_first_not_of("0123456789", kBuiltInPrefix.size()) == BookieId::npos;
}

ClusterBookies::ClusterBookies(Runtime runtime, metadata::Sessions& sessions, const cluster::View& view,
                               std::string password, ConnectLocally connect_locally, Network* apache)
    : clock_{runtime.clock},
      view_{view},
      connect_locally_{std::move(connect_locally)},
      listed_{ledger::make_bookies(
          runtime, sessions, std::move(password), [this](const BookieId& bookie) { return address_of(bookie); },
          [apache](const BookieId& bookie) { return is_built_in(bookie) ? nullptr : apache; })} {}

void ClusterBookies::follow() {
    for (auto& [bookie, known] : built_in_) known.gone_since = known.gone_since.value_or(clock_.now());
    std::size_t roomy = writable_of_apache().size();
    bool is_any_short = false;
    for (const auto& [node, member] : view_.state().members) {
        const std::optional<cluster::BookieReport>& report = member.report.bookie;
        if (!report) continue;
        built_in_[built_in_bookie(node)] = {node, *report};
        if (!is_allowed(true)) continue;
        is_any_short = is_any_short || report->nearly_full;
        roomy += !report->nearly_full &&
                 (report->state == BookieState::kWritable || report->state == BookieState::kRetiring);
    }
    ledger::forget_oldest_gone(built_in_, [](const BuiltIn& known) { return known.gone_since; });
    lack_room_ = is_any_short && roomy < view_.state().settings.acks;
}

bool ClusterBookies::is_just_evicted(const BuiltIn& known) const {
    return known.gone_since && clock_.now() - *known.gone_since < kShunnedFor &&
           view_.state().map.evicted.contains(known.node);
}

bool ClusterBookies::is_allowed(bool built_in) const {
    const cluster::Settings& settings = view_.state().settings;
    const auto only_other = built_in ? cluster::LogKind::kBookKeeper : cluster::LogKind::kBuiltIn;
    return settings.level != 0 && settings.log != only_other;
}

std::vector<BookieId> ClusterBookies::writable_of_apache() const {
    return is_allowed(false) ? listed_->writable() : std::vector<BookieId>{};
}

std::vector<BookieId> ClusterBookies::writable() const {
    std::vector<BookieId> writable = writable_of_apache();
    if (!is_allowed(true)) return writable;
    std::vector<BookieId> retiring;
    for (const auto& [bookie, known] : built_in_) {
        const bool is_near = !known.gone_since || clock_.now() - *known.gone_since < kGrace;
        // While writers wait, the logs get only entries that make room, and a full bookie takes those.
        const bool takes_entries = known.report.state == BookieState::kWritable ||
                                   (known.report.state == BookieState::kReadOnly && lack_room_);
        if (takes_entries && is_near && !is_just_evicted(known)) writable.push_back(bookie);
        if (known.report.state == BookieState::kRetiring && !known.gone_since) retiring.push_back(bookie);
    }
    // A retiring bookie is better than a log that stalls.
    if (writable.size() < view_.state().settings.acks)
        writable.insert(writable.end(), retiring.begin(), retiring.end());
    return writable;
}

bool ClusterBookies::is_retiring(const BookieId& bookie) const {
    if (view_.state().settings.level == 0) return false;
    if (!is_allowed(is_built_in(bookie))) return true;
    const auto known = built_in_.find(bookie);
    return known != built_in_.end() && known->second.report.state == BookieState::kRetiring &&
           std::ranges::count(writable(), bookie) == 0;
}

bool ClusterBookies::is_pinning(ledger::LedgerId ledger) const {
    return std::ranges::any_of(built_in_, [ledger](const auto& one) {
        return !one.second.gone_since && one.second.report.pinning.contains(ledger.number());
    });
}

bool ClusterBookies::can_spare(cluster::NodeId drained) const {
    const cluster::ClusterState& state = view_.state();
    std::size_t others = writable_of_apache().size();
    for (const auto& [node, member] : state.members) {
        if (!member.report.bookie || member.state == cluster::NodeState::kLeaving) continue;
        const BookieState its = member.report.bookie->state;
        // Ignore whether another drained node has retired already. Otherwise two would keep retiring and returning.
        if (state.map.drained.contains(node)) {
            others += node > drained && (its == BookieState::kWritable || its == BookieState::kRetiring);
        } else {
            others += its == BookieState::kWritable;
        }
    }
    return others >= state.settings.copies;
}

std::optional<Endpoint> ClusterBookies::address_of(const BookieId& bookie) const {
    const auto known = built_in_.find(bookie);
    return known == built_in_.end() ? std::nullopt : std::optional{known->second.report.address};
}

std::string ClusterBookies::host_of(const BookieId& bookie) const {
    if (const std::optional<Endpoint> address = address_of(bookie)) return address->host;
    // Apache's bookies are called HOST:PORT unless an operator has named them.
    const Result<Endpoint> named = Endpoint::parse(bookie);
    return named ? named->host : bookie;
}

std::string ClusterBookies::zone_of(const BookieId& bookie) const {
    if (!is_built_in(bookie)) return {};
    const auto node = parse_number<cluster::NodeId>(std::string_view{bookie}.substr(kBuiltInPrefix.size()));
    return std::string{view_.state().zone_of(node.value_or(cluster::kNoNode))};
}

Task<Result<std::shared_ptr<ledger::BookieConnection>>> ClusterBookies::connect(BookieId bookie, Deadline deadline) {
    std::shared_ptr<ledger::BookieConnection> local = connect_locally_ ? connect_locally_(bookie, nullptr) : nullptr;
    if (!local) {
        if (const auto known = built_in_.find(bookie); known != built_in_.end() && is_just_evicted(known->second)) {
            co_return Error{ErrorCode::kUnavailable, "the node of bookie " + bookie + " has been evicted"};
        }
        auto connected = co_await listed_->connect(bookie, deadline);
        const bool is_other = !connected && connected.error().is(ErrorCode::kWrongHost);
        if (const auto known = built_in_.find(bookie); known != built_in_.end() && (connected || is_other)) {
            view_.strangers().note(known->second.node, cluster::Strangers::Port::kBookie,
                                   is_other ? connected.error().detail() : "");
        }
        if (is_other) co_return Error{ErrorCode::kUnavailable, connected.error().detail()};
        co_return connected;
    }
    if (!local->is_open()) co_return Error{ErrorCode::kUnavailable, "bookie " + bookie + " has stopped"};
    co_return local;
}

Task<Result<std::shared_ptr<ledger::BookieConnection>>> ClusterBookies::open_lane(BookieId bookie,
                                                                                  ledger::LaneSite site) {
    if (auto local = connect_locally_ ? connect_locally_(bookie, &site.runtime) : nullptr) co_return local;
    co_return co_await listed_->open_lane(std::move(bookie), site);
}

}  // namespace millrace::server
