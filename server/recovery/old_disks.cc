// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/old_disks.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/text.h"
#include "common/runtime/mutant.h"
#include "server/node/identity.h"

namespace millrace::recovery {

namespace {

using bookie::BookieView;

// `unseen` disks have no sound copy of the ledger, and may have had any entry.
void note_quorums(std::vector<OldEntry>& entries, std::size_t acks, std::size_t unseen) {
    std::map<ledger::EntryId, std::size_t> holders;
    for (const OldEntry& entry : entries) ++holders[entry.place.id];
    for (OldEntry& entry : entries) {
        const std::size_t count = holders[entry.place.id];
        entry.quorum = count >= acks ? Quorum::kYes : count + unseen >= acks ? Quorum::kPerhaps : Quorum::kNo;
    }
}

// Cuts the ledger at each entry that no disk has.
void add_stretches(Stretch blank, std::vector<OldEntry> entries, ledger::EntryId confirmed, std::vector<Stretch>& out) {
    // Reading on from the same disk uses its read-ahead.
    std::ranges::sort(entries, {}, [](const OldEntry& one) { return std::pair{one.place.id, one.disk}; });
    out.push_back(blank);
    blank.follows_hole = true;
    ledger::EntryId expected = ledger::kFirstEntry;
    for (const OldEntry& entry : entries) {
        const ledger::EntryId id = entry.place.id;
        if (id < expected) continue;
        // Entries may arrive in any order, but they commit in order.
        if (id > expected && expected > confirmed) return;
        if (id > expected) out.push_back(blank);
        out.back().entries.push_back(entry);
        if (id <= confirmed) ++out.back().committed;
        expected = next(id);
    }
}

}  // namespace

Task<Result<OldDisks>> OldDisks::open(Runtime runtime, std::vector<std::string> directories,
                                      records::ClusterSettings cluster,
                                      std::vector<controller::backup::Finding>& findings) {
    OldDisks old;
    old.cluster_ = to_hex(as_bytes(cluster.cluster()));
    old.copies_ = cluster.copies();
    old.acks_ = std::min(cluster.copies(), cluster.acks());
    std::map<std::uint32_t, std::string> nodes;
    for (const std::string& directory : directories) {
        const auto refuse = [&directory](const std::string& why) {
            return Error{ErrorCode::kFailedPrecondition, "'" + directory + "' " + why};
        };
        MR_CO_TRY(const auto identity, co_await server::read_identity(runtime.disk, directory));
        if (!identity) co_return refuse("is not the data directory of a node: it has no 'identity'. Check --node-dir");
        if (to_hex(identity->cluster) != old.cluster_) {
            co_return refuse("belongs to cluster " + to_hex(identity->cluster) + ", and the storage to cluster " +
                             old.cluster_ + ". Check --node-dir and --storage");
        }
        if (const auto [other, is_new] = nodes.emplace(identity->node, directory); !is_new) {
            co_return refuse("and '" + other->second + "' both belong to node " + std::to_string(identity->node) +
                             ". Name only the newer one");
        }
    }
    for (const auto& [node, directory] : nodes) {
        MR_CO_TRY(const std::vector<std::string> names, co_await runtime.disk.list(directory));
        if (std::ranges::count(names, "journal") == 0) {
            findings.push_back({"directory " + directory, "it has no journal; Apache's bookies cannot be read"});
            continue;
        }
        auto view = co_await BookieView::open(runtime, directory + "/journal", fingerprint_of);
        if (!view) {
            co_return Error{view.error().code(), view.error().detail() + ". Leave '" + directory +
                                                     "' out to recover from the other directories"};
        }
        old.disks_.push_back(std::move(*view));
    }
    co_return std::move(old);
}

std::vector<Stretch> OldDisks::stretches_of(ContainerId id) const {
    std::map<ledger::LedgerId, OwnerEpoch> ledgers;
    for (const auto& disk : disks_) {
        for (const auto& [ledger, held] : disk->ledgers()) {
            if (held.owner && held.owner->cluster == cluster_ && held.owner->log == id) {
                ledgers[ledger] = held.owner->epoch;
            }
        }
    }
    std::vector<Stretch> stretches;
    for (const auto& [ledger, epoch] : ledgers) {
        std::vector<OldEntry> entries;
        ledger::EntryId confirmed = ledger::kNoEntry;
        std::size_t sound = 0;
        for (const auto& disk : disks_) {
            const auto held = disk->ledgers().find(ledger);
            if (held == disk->ledgers().end()) continue;
            for (const BookieView::Entry& entry : held->second.entries) entries.push_back({disk.get(), entry});
            confirmed = std::max(confirmed, held->second.last_confirmed);
            if (!held->second.damaged) ++sound;
        }
        note_quorums(entries, acks_, copies_ - std::min(copies_, sound));
        // So many disks include one of each quorum.
        const bool is_witnessed = sound > copies_ - acks_ || MR_MUTANT("recover.one_disk_is_proof");
        add_stretches({.epoch = epoch, .is_witnessed = is_witnessed}, std::move(entries), confirmed, stretches);
    }
    return stretches;
}

}  // namespace millrace::recovery
