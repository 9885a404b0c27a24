// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/ledger_chain.h"

#include <algorithm>
#include <functional>
#include <numeric>
#include <optional>
#include <string_view>

#include "common/runtime/mutant.h"
#include "segmentstore/log/ledger/ledger_header.h"
#include "segmentstore/state/entry.h"

namespace millrace::recovery {

namespace {

// A takeover copies from one window below the highest entry that it sees, and a disk that it did not see may have one
// more window.
constexpr std::size_t kOverlapMax = 2 * ledger::kWindow;

// The stretch replaces the chain's entries from this position on. Empty: it only repeats some, and changes nothing.
using Way = std::optional<std::size_t>;

class Joint {
public:
    Joint(std::span<const Stretch> stretches, const std::vector<Link>& links, const Stretch& next)
        : stretches_{stretches}, links_{links}, next_{next} {}

    std::vector<Way> ways() {
        if (links_.empty()) return {Way{0}};
        if (next_.follows_hole) return {};
        add_overlaps();
        if (ways_.empty() && is_abandoned_roll()) ways_.emplace_back();
        add_ends();
        return ways_;
    }

    // See Chain::ambiguous.
    std::optional<Quorum> dropped_by(Way way) const {
        if (!way || *way == links_.size() || common_from(*way) > 0) return std::nullopt;
        return stretch_at(*way).entries[links_[*way].entry].quorum;
    }

private:
    const Stretch& stretch_at(std::size_t at) const { return stretches_[links_[at].stretch]; }

    // Counts the stretch's first entries that equal those of the chain from `at` on.
    std::size_t common_from(std::size_t at) const {
        std::size_t same = 0;
        for (; same < next_.entries.size() && at + same < links_.size(); ++same) {
            const OldEntry& ours = stretch_at(at + same).entries[links_[at + same].entry];
            if (ours.place.summary != next_.entries[same].place.summary) break;
        }
        return same;
    }

    // Only a successor contradicts an entry, only after its takeover has succeeded, and never a committed one.
    bool may_contradict(std::size_t at) const {
        return next_.epoch > stretch_at(at).epoch && links_[at].entry >= stretch_at(at).committed;
    }

    // A ledger begins with copies of the entries that were unconfirmed in the one before.
    void add_overlaps() {
        std::vector<std::size_t> places(std::min(links_.size(), kOverlapMax));
        std::iota(places.begin(), places.end(), links_.size() - places.size());
        // The entries in the middle of a large event may be alike, so the longest match is the likeliest.
        // Of equal ones, the latest contradicts the fewest entries.
        std::ranges::sort(places, std::greater{}, [this](std::size_t at) { return std::pair{common_from(at), at}; });
        for (const std::size_t at : places) {
            const std::size_t same = common_from(at);
            if (same == next_.entries.size()) {
                // Its takeover may have failed, so the end of the copies proves nothing.
                if (std::ranges::count(ways_, Way{}) > 0) continue;
                ways_.push_back(MR_MUTANT("recover.copies_end_the_log") ? Way{at} : Way{});
            } else if (same > 0 && (at + same == links_.size() || may_contradict(at + same))) {
                ways_.emplace_back(at);
            }
        }
        if (MR_MUTANT("recover.deposed_tail_wins")) {
            std::erase_if(ways_, [this](Way way) { return way && *way + common_from(*way) < links_.size(); });
        }
    }

    // After a failed switch, the owner went on in the old ledger.
    bool is_abandoned_roll() const {
        if (next_.entries.size() > kOverlapMax || MR_MUTANT("recover.abandoned_ledger_counts")) return false;
        for (std::size_t at = links_.size(); at-- > 0 && stretch_at(at).epoch == next_.epoch;) {
            if (common_from(at) == next_.entries.size()) return true;
        }
        return false;
    }

    // Without copies, the ledger follows the last committed entry.
    void add_ends() {
        const Stretch& last = stretch_at(links_.size() - 1);
        const auto head = std::span{next_.entries}.first(std::min(next_.entries.size(), kOverlapMax + 1));
        // A takeover may have copied a tail that only an absent disk has, and then have written nothing of its own.
        const bool may_be_copies = ways_.empty() && next_.committed == 0 && next_.entries.size() <= kOverlapMax;
        // Otherwise the new owner's first ledger is missing.
        if (next_.epoch > last.epoch && std::ranges::none_of(head, begins_epoch) && !may_be_copies) return;
        // The copies may come from the ledger of an owner in between, which has given the offsets of our tail out
        // again.
        const bool may_skip_owner = next_.epoch > next(last.epoch) && !last.is_witnessed && !next_.is_witnessed;
        if (may_skip_owner && ways_.empty() && !begins_epoch(head.front())) return;
        ways_.emplace_back(links_.size());
        if (next_.epoch == last.epoch || !begins_epoch(head.front())) return;
        for (std::size_t at = links_.size(); at-- > 0 && links_.size() - at <= ledger::kWindow;) {
            if (links_[at].entry < stretch_at(at).committed) return;
            ways_.emplace_back(at);
        }
    }

    const std::span<const Stretch> stretches_;
    const std::vector<Link>& links_;
    const Stretch& next_;
    std::vector<Way> ways_;
};

}  // namespace

std::uint64_t fingerprint_of(ByteView entry) {
    const Result<Bytes> plain = container::expand_entry(Bytes{nullptr, entry});
    const Result<container::EntryHeader> header = container::decode_entry_header(plain ? plain->view() : entry);
    return std::hash<std::string_view>{}(as_text(entry)) << 1 | (header && header->first_of_epoch ? 1 : 0);
}

Chain join_stretches(std::span<const Stretch> stretches, std::uint32_t first, const Choices& choices) {
    Chain chain;
    for (chain.end = first; chain.end < stretches.size(); ++chain.end) {
        const Stretch& next = stretches[chain.end];
        if (next.entries.empty()) continue;
        Joint joint{stretches, chain.links, next};
        const std::vector<Way> ways = joint.ways();
        if (ways.empty()) break;
        for (const Way way : ways) {
            if (ways.size() > 1) chain.ambiguous[chain.end].push_back(joint.dropped_by(way));
        }
        const auto chosen = choices.find(chain.end);
        const Way way = ways[chosen != choices.end() && chosen->second < ways.size() ? chosen->second : 0];
        if (!way) continue;
        if (joint.dropped_by(way).value_or(Quorum::kNo) != Quorum::kNo) chain.last_guess = chain.end;
        chain.links.resize(*way);
        for (std::uint32_t entry = 0; entry < next.entries.size(); ++entry) chain.links.push_back({chain.end, entry});
    }
    return chain;
}

}  // namespace millrace::recovery
