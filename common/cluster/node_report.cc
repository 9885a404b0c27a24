// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/node_report.h"

#include <algorithm>

#include "common/base/utf8.h"
#include "common/cluster/levels.h"
#include "common/cluster/records.h"

namespace millrace::cluster {

std::uint32_t newest_level() { return kNewestLevel; }

std::string_view to_string(BookieState state) {
    switch (state) {
        case BookieState::kStarting:
            return "starting";
        case BookieState::kWritable:
            return "writable";
        case BookieState::kReadOnly:
            return "read-only";
        case BookieState::kRetiring:
            return "retiring";
        case BookieState::kFailed:
            break;
    }
    return "failed";
}

void NodeReport::limit_size() {
    constexpr std::string_view kCut = "...";
    while (bookie && bookie->pinning.size() > kPinningMax) bookie->pinning.erase(std::prev(bookie->pinning.end()));
    std::erase_if(troubles, [](const Trouble& trouble) { return trouble.sentence.empty(); });
    troubles.resize(std::min(troubles.size(), kTroublesMax));
    const auto cut = [&](std::string& sentence) {
        if (sentence.size() <= kTroubleBytesMax) return;
        sentence.replace(utf8_prefix(sentence, kTroubleBytesMax - kCut.size()).size(), std::string::npos, kCut);
    };
    for (Trouble& trouble : troubles) cut(trouble.sentence);
    for (ChoreReport& chore : chores.all) cut(chore.obstacle);
}

void set_report(records::NodeReport* record, const NodeReport& report) {
    record->set_software(report.software);
    record->set_level(report.level);
    for (const Trouble& trouble : report.troubles) {
        records::NodeReport::Trouble& row = *record->add_troubles();
        row.set_part(trouble.part);
        row.set_sentence(trouble.sentence);
    }
    if (report.bookie) {
        records::NodeReport::Bookie& bookie = *record->mutable_bookie();
        set_address(bookie.mutable_address(), report.bookie->address);
        bookie.set_state(static_cast<records::BookieState>(report.bookie->state));
        bookie.set_ledgers(report.bookie->ledgers);
        bookie.set_nearly_full(report.bookie->nearly_full);
        bookie.set_free_bytes(report.bookie->free_bytes);
        for (const std::int64_t ledger : report.bookie->pinning) bookie.add_pinning(ledger);
    }
    record->set_logs_on_built_in(report.logs_on_built_in);
    record->set_logs_on_bookkeeper(report.logs_on_bookkeeper);
    record->set_roll_call(report.roll_call);
    record->set_zone(report.zone);
    record->set_unspread(report.unspread);
    for (const ChoreReport& chore : report.chores.all) {
        records::NodeReport::Chore& row = *record->add_chores();
        row.set_request(chore.request);
        row.set_state(static_cast<records::NodeReport::Chore::State>(chore.state));
        for (const ContainerId container : chore.containers) row.add_containers(container.number());
        row.set_obstacle(chore.obstacle);
        for (const ObjectNumbers& name : chore.unknown) row.mutable_unknown()->Add(name.begin(), name.end());
        row.set_more_unknown(chore.more_unknown);
        for (const std::string& loss : chore.losses) row.add_losses(loss);
    }
}

NodeReport to_report(const records::NodeReport& record) {
    NodeReport report{.software = record.software(),
                      .level = record.level(),
                      .logs_on_built_in = record.logs_on_built_in(),
                      .logs_on_bookkeeper = record.logs_on_bookkeeper(),
                      .roll_call = record.roll_call(),
                      .zone = record.zone(),
                      .unspread = record.unspread()};
    for (const auto& row : record.troubles()) report.troubles.push_back({row.part(), row.sentence()});
    for (int i = 0; i < std::min<int>(record.chores_size(), kChores.size()); ++i) {
        const records::NodeReport::Chore& row = record.chores(i);
        ChoreReport& chore = report.chores.all[static_cast<std::size_t>(i)];
        chore.request = row.request();
        if (records::NodeReport::Chore::State_IsValid(row.state()))
            chore.state = static_cast<ChoreReport::State>(row.state());
        for (const std::uint32_t container : row.containers()) chore.containers.emplace(container);
        chore.obstacle = row.obstacle();
        for (int at = 0; at + 3 <= row.unknown_size(); at += 3)
            chore.unknown.push_back({row.unknown(at), row.unknown(at + 1), row.unknown(at + 2)});
        chore.more_unknown = row.more_unknown();
        chore.losses.assign(row.losses().begin(), row.losses().end());
    }
    if (!record.has_bookie()) return report;
    const records::NodeReport::Bookie& bookie = record.bookie();
    // A state from a newer version must not make the whole registration unreadable.
    const bool is_known = records::BookieState_IsValid(bookie.state());
    report.bookie = BookieReport{to_endpoint(bookie.address()),
                                 is_known ? static_cast<BookieState>(bookie.state()) : BookieState::kFailed,
                                 bookie.ledgers(),
                                 {bookie.pinning().begin(), bookie.pinning().end()},
                                 bookie.nearly_full(),
                                 bookie.free_bytes()};
    return report;
}

}  // namespace millrace::cluster
