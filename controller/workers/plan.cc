// SPDX-License-Identifier: Apache-2.0
#include "controller/workers/plan.h"

#include <cmath>

namespace millrace::controller::workers {

namespace {

using records::RangeReport;
using records::WorkerSync;

constexpr std::int64_t kIdleAfterMs = 1'000;
constexpr std::int64_t kMergeAfterMs = 10'000;
constexpr std::int64_t kPruneAfterMs = 10'000;
constexpr std::int64_t kBlockedMsMax = 10'000;
// A worker that is less busy than this takes more keys, and a merge leaves workers about this busy.
constexpr double kEasyLoad = 0.5;

Heir heir_for(KeyRange keys, const WorkerSync* worker) {
    Heir heir;
    heir.set_low(keys.low);
    heir.set_high(keys.high);
    if (worker == nullptr) return heir;
    heir.set_worker(worker->worker());
    heir.set_worker_name(worker->name());
    heir.set_takeover_ms(worker->takeover_ms());
    return heir;
}

// Gives the parts of `keys` to the workers in turn. REQUIRES: there is a worker for each part.
std::vector<Heir> divided(KeyRange keys, const std::vector<double>& borders,
                          const std::vector<const WorkerSync*>& workers) {
    std::vector<Heir> heirs;
    for (const double border : borders) {
        heirs.push_back(heir_for({keys.low, border}, workers[heirs.size()]));
        keys.low = border;
    }
    heirs.push_back(heir_for(keys, workers[heirs.size()]));
    return heirs;
}

// Returns up to `parts` - 1 different borders. `points` are the lower bounds of equal loads, in ascending order. A key
// with much of the load repeats there, and gets a border on each side.
std::vector<double> borders_among(const std::vector<double>& points, std::size_t parts) {
    std::vector<double> borders;
    for (std::size_t part = 1; part < parts && !points.empty(); ++part) {
        const auto next = std::ranges::upper_bound(points, borders.empty() ? points.front() : borders.back());
        if (next == points.end()) break;
        borders.push_back(std::max(*next, points[part * points.size() / parts]));
    }
    return borders;
}

std::vector<double> points_within(KeyRange keys, const google::protobuf::RepeatedField<double>& given) {
    std::vector<double> points;
    std::ranges::copy_if(given, std::back_inserter(points), [&](double x) { return x >= keys.low && x < keys.high; });
    std::ranges::sort(points);
    return points;
}

std::vector<const WorkerSync*> takers_in(const Roster& roster) {
    std::vector<const WorkerSync*> takers = roster.present();
    std::erase_if(takers, [](const WorkerSync* worker) { return worker->has_wanted(); });
    return takers;
}

const RangeReport& report_or_none(const Roster& roster, const records::RangeRecord& range) {
    const RangeReport* const report = roster.report_of(range);
    return report != nullptr ? *report : RangeReport::default_instance();
}

bool is_pruned(const records::WorkersRecord& record) {
    return std::ranges::any_of(record.inputs(), &records::WorkersInput::is_pruned);
}

std::size_t workers_for(double busy) { return static_cast<std::size_t>(std::max(1.0, std::ceil(busy / kEasyLoad))); }
double busy_share(const RangeReport& report) { return report.busy() > 0 ? std::min(report.busy(), 1.0) : 0; }

// Returns the routing by which the input could be pruned.
const records::WorkersRouting* fitting_routing(const records::WorkersRecord& record, const Roster& roster) {
    const RangeReport& first = report_or_none(roster, record.ranges(0));
    const bool fits = record.inputs_size() == 1 && !is_pruned(record) && !proto::has_timer_rows(record) &&
                      first.fitted_ms() >= kPruneAfterMs;
    return fits ? &first.routing() : nullptr;
}

class Planner {
public:
    Planner(const records::WorkersRecord& record, const Roster& roster) : record_{record}, roster_{roster} {
        for (const WorkerSync* worker : takers_in(roster)) takers_[worker->worker()].worker = worker;
        for (const records::RangeRecord& range : record.ranges()) {
            Share& share = shares_.emplace_back(Share{range, report_or_none(roster, range)});
            share.has_ended = roster.is_gone(range.worker()) || share.report.state() != RangeReport::RUNNING;
        }
    }

    Plan run() {
        Plan plan;
        plan.ends_pruning =
            is_pruned(record_) &&
            (proto::has_timer_rows(record_) || std::ranges::any_of(shares_, [](const Share& share) {
                 return share.report.state() == RangeReport::MISPLACED || share.report.blocked_ms() >= kBlockedMsMax;
             }));
        serve_erasers();
        find_owners();
        if (!plan.ends_pruning) {
            move_spares();
            cut();
        }
        for (int i = 0; i < record_.ranges_size(); ++i) {
            const Share& share = shares_[static_cast<std::size_t>(i)];
            const std::uint64_t next = share.owner != nullptr ? share.owner->worker() : 0;
            const bool moves = share.owner != nullptr && (next != share.range.worker() || !share.helpers.empty());
            if (plan.ends_pruning || (share.has_ended && (next != 0 || share.range.worker() != 0))) {
                plan.heirs[i] = heirs_of(share);
            } else if (moves) {
                plan.yields.insert(i);
            }
        }
        return plan;
    }

private:
    struct Share {
        const records::RangeRecord& range;
        const RangeReport& report;
        bool has_ended = false;
        const WorkerSync* owner = nullptr;         // the next one; null while its worker is silent
        std::vector<const WorkerSync*> helpers{};  // each gets a part of it
        std::size_t segment_cuts = 0;              // the helpers that it has room for, by segments and by keys
        std::size_t key_cuts = 0;

        bool is_behind() const { return report.waited_ms() >= proto::kBehindAfter.count(); }
        double width() const { return (range.high() - range.low()) / static_cast<double>(helpers.size() + 1); }
    };
    struct Taker {
        const WorkerSync* worker = nullptr;
        std::vector<Share*> shares;

        bool is_idle() const {
            double busy = 0;
            for (const Share* share : shares) busy += busy_share(share->report);
            return busy < kEasyLoad && std::ranges::all_of(
                                           shares,
                                           [this](const Share* share) {
                                               return share->range.worker() == worker->worker() &&
                                                      share->report.calm_ms() >= kIdleAfterMs;
                                           });
        }
    };

    // An eraser waits for no commit, because the range's program may be stuck at the very key.
    void serve_erasers() {
        const std::vector<const WorkerSync*> present = roster_.present();
        for (const bool only_holders : {true, false}) {
            for (const WorkerSync* eraser : present) {
                for (Share& share : shares_) {
                    const bool holds = share.range.worker() == eraser->worker();
                    if (!eraser->has_wanted() || share.owner != nullptr || (only_holders && !holds) ||
                        !proto::keys_of(share.range).contains(eraser->wanted()))
                        continue;
                    share.owner = eraser;
                    share.has_ended = share.has_ended || !holds;
                }
            }
        }
    }

    void give(Share& share, Taker& taker) {
        share.owner = taker.worker;
        taker.shares.push_back(&share);
    }

    void find_owners() {
        for (Share& share : shares_) {
            const auto own = takers_.find(share.range.worker());
            if (share.owner == nullptr && own != takers_.end()) give(share, own->second);
        }
        for (Share& share : shares_) {
            if (share.owner != nullptr || !share.has_ended || takers_.empty()) continue;
            give(share, std::ranges::min_element(takers_, {}, [](const auto& one) {
                            return one.second.shares.size();
                        })->second);
        }
    }

    // A worker without a range takes any spare one. An idle worker takes one that competes with another backlog.
    void move_spares() {
        for (auto& [id, taker] : takers_) {
            if (!taker.is_idle()) continue;
            const auto counts = [&taker](const Share* share) { return taker.shares.empty() || share->is_behind(); };
            const auto count = [&](const auto& one) { return std::ranges::count_if(one.second.shares, counts); };
            auto& richest = *std::ranges::max_element(takers_, {}, count);
            if (count(richest) < 2) continue;
            const auto spare = std::ranges::find_if(richest.second.shares, counts);
            give(**spare, taker);
            richest.second.shares.erase(spare);
        }
    }

    std::vector<double> segment_points(const Share& share) const {
        if (!is_pruned(record_)) return {};
        std::vector<double> points = points_within(proto::keys_of(share.range), share.report.segment_borders());
        if (points.empty() || points.front() != share.range.low()) points.insert(points.begin(), share.range.low());
        return points;
    }
    static std::vector<double> key_points(const Share& share) {
        return points_within(proto::keys_of(share.range), share.report.borders());
    }

    // Passing over a foreign event takes up to a microsecond, so more readers of a segment would only cost.
    bool has_room(const Share& share, std::size_t all_cuts) const {
        const std::size_t cuts = share.helpers.size();
        if (share.owner == nullptr || share.owner->has_wanted()) return false;
        const auto sharers = share.report.sharers() + static_cast<std::int64_t>(is_pruned(record_) ? cuts : all_cuts);
        return cuts < share.segment_cuts || (cuts < share.key_cuts && sharers < share.report.event_ns() / 1'000);
    }

    void cut() {
        const auto cuts_among = [](std::vector<double> points) {
            points.erase(std::ranges::unique(points).begin(), points.end());
            return std::max<std::size_t>(points.size(), 1) - 1;
        };
        std::vector<const Taker*> idle;
        for (const auto& [id, taker] : takers_) {
            if (taker.is_idle()) idle.push_back(&taker);
        }
        if (idle.empty()) return;
        std::ranges::stable_partition(idle, [](const Taker* taker) { return taker->shares.empty(); });
        for (Share& share : shares_) {
            share.segment_cuts = cuts_among(segment_points(share));
            if (share.is_behind()) share.key_cuts = cuts_among(key_points(share));
        }
        std::size_t all_cuts = 0;
        for (const Taker* taker : idle) {
            Share* best = nullptr;
            for (Share& share : shares_) {
                if (!has_room(share, all_cuts) || (!share.is_behind() && !taker->shares.empty())) continue;
                if (best == nullptr ||
                    std::pair{share.is_behind(), share.width()} > std::pair{best->is_behind(), best->width()})
                    best = &share;
            }
            if (best == nullptr || std::cmp_greater_equal(shares_.size() + all_cuts, kRangesMax)) return;
            best->helpers.push_back(taker->worker);
            ++all_cuts;
        }
    }

    std::vector<Heir> heirs_of(const Share& share) const {
        // A silent worker keeps its keys through the end of a pruning.
        if (share.owner == nullptr && !share.has_ended) return {share.range};
        std::vector<const WorkerSync*> workers{share.owner};
        workers.insert(workers.end(), share.helpers.begin(), share.helpers.end());
        const bool by_segments = share.helpers.size() <= share.segment_cuts;
        const std::vector<double> points = by_segments ? segment_points(share) : key_points(share);
        return divided(proto::keys_of(share.range), borders_among(points, workers.size()), workers);
    }

    const records::WorkersRecord& record_;
    const Roster& roster_;
    std::vector<Share> shares_;
    std::map<std::uint64_t, Taker> takers_;
};

}  // namespace

Plan make_plan(const records::WorkersRecord& record, const Roster& roster) { return Planner{record, roster}.run(); }

bool wants_meeting(const records::WorkersRecord& record, const Roster& roster) {
    const std::size_t workers = takers_in(roster).size();
    bool is_calm = true;
    bool has_segments = false;
    bool has_slow_handler = false;
    std::size_t sharing = 0;
    double busy = 0;
    for (const records::RangeRecord& range : record.ranges()) {
        const RangeReport* const report = roster.report_of(range);
        if (report == nullptr || !roster.is_present(range.worker())) return false;
        is_calm = is_calm && report->calm_ms() >= kMergeAfterMs;
        has_segments = has_segments || !report->segment_borders().empty();
        if (report->waited_ms() >= proto::kBehindAfter.count() && busy_share(*report) >= kEasyLoad)
            has_slow_handler = true;
        if (report->sharers() < 2) continue;
        ++sharing;
        busy += busy_share(*report);
    }
    // Pruning would not shorten a backlog that the handler causes, and the leading ranges would wait for the others.
    if (workers > 1 && has_segments && !has_slow_handler && fitting_routing(record, roster) != nullptr) return true;
    const bool has_spares = workers > 0 && std::cmp_greater(record.ranges_size(), workers);
    return (has_spares && (is_calm || workers == 1)) || (is_calm && 2 * workers_for(busy) <= sharing);
}

Layout make_layout(const records::WorkersRecord& record, const Roster& roster, const proto::PlacesByStream& position) {
    Layout layout;
    if (const records::WorkersRouting* routing = fitting_routing(record, roster)) layout.prunes_by = *routing;
    std::vector<double> points;
    if ((layout.prunes_by || is_pruned(record)) && position.size() == 1) {
        const SegmentPlaces& places = position.begin()->second;
        std::set<double> lows{0.0};
        for (const SegmentId segment : unblocked_in(places)) lows.insert(places.at(segment).keys.low);
        points.assign(lows.begin(), lows.end());
    }
    double busy = 0;
    for (const records::RangeRecord& range : record.ranges()) busy += busy_share(report_or_none(roster, range));
    std::vector<const WorkerSync*> workers = takers_in(roster);
    if (workers.empty()) workers.push_back(nullptr);
    const std::size_t parts =
        std::min({workers.size(), std::max(points.size(), workers_for(busy)), std::size_t{kRangesMax}});
    if (points.size() < parts) {
        points.clear();
        // The present borders follow the load, unless the keys get other positions.
        const bool keeps = !layout.prunes_by && std::cmp_less_equal(parts, record.ranges_size());
        for (int i = 0; i < (keeps ? record.ranges_size() : static_cast<int>(parts)); ++i)
            points.push_back(keeps ? record.ranges(i).low() : i / static_cast<double>(parts));
    }
    layout.heirs = divided({}, borders_among(points, parts), workers);
    return layout;
}

}  // namespace millrace::controller::workers
