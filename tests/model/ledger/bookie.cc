// SPDX-License-Identifier: Apache-2.0
#include "tests/model/ledger/bookie.h"

#include <algorithm>

namespace millrace::model {

void Bookie::start_run(int number, int ledgers_used) {
    number_ = number;
    up = true;
    gone = own = false;
    suspect_.reset();
    wipe(ledgers_used);
    std::fill_n(kept_.begin(), ledgers_used, Shelf{});
}

void Bookie::store(Shelf& shelf, const Message& add, bool keep_first) {
    Copy& copy = shelf.entries[add.entry];
    if (copy.value != 0 && keep_first) return;
    copy = add.copy;
    shelf.last = std::max(shelf.last, static_cast<std::int8_t>(add.entry));
}

bool Bookie::refuses(const Message& add) const {
    if (!own || broken(Mistake::kAddWithoutHeader)) return false;
    const Copy& header = accepted_[add.ledger].entries[0];
    const bool original = header.value == kHeader + number_ && header.lac == -1;
    return suspect_.test(static_cast<std::size_t>(add.ledger)) || (add.entry != 0 && !original);
}

void Bookie::receive(const Message& request, Random& random, std::vector<Message>& out) {
    Shelf& shelf = accepted_[request.ledger];
    Message answer = request;
    if (request.kind == Kind::kAdd) {
        // A bookie knows nothing of order, gaps or znodes. If an entry is added twice, either version may survive.
        if ((shelf.fenced && !(own && broken(Mistake::kFencePassesAdd))) || refuses(request)) {
            answer.kind = Kind::kFenced;
            out.push_back(answer);
            return;
        }
        answer.kind = Kind::kAdded;
        store(shelf, request, shelf.entries[request.entry].value != 0 && (own || random.chance(50)));
        answer.copy = shelf.entries[request.entry];
        const bool early = own && broken(Mistake::kAckBeforeSync);
        if (early) out.push_back(answer);
        journal_.push_back({false, !early, answer});
        return;
    }
    answer.last = request.entry < 0;
    if (answer.last) answer.entry = shelf.last;
    answer.copy = answer.entry < 0 ? Copy{} : shelf.entries[answer.entry];
    answer.kind = answer.copy.value == 0 ? Kind::kNothing : Kind::kEntry;
    if (answer.kind == Kind::kNothing && suspect_.test(static_cast<std::size_t>(request.ledger)))
        answer.kind = Kind::kFailed;
    if (!request.fence || durable_[request.ledger].fenced) {
        out.push_back(answer);
        return;
    }
    // An Apache bookie reports a missing entry before the fence is durable, but returns an entry only afterwards.
    shelf.fenced = true;
    const bool waits = own || answer.kind == Kind::kEntry;
    if (!waits) out.push_back(answer);
    journal_.push_back({true, waits, answer});
}

void Bookie::make_durable(const JournalRecord& record) {
    Shelf& shelf = durable_[record.answer.ledger];
    // After a restart, an Apache bookie forgets the fence of a ledger for which it has no entries.
    if (record.fence)
        shelf.fenced = shelf.fenced || (own ? !broken(Mistake::kFenceVolatile) : shelf.last >= 0);
    else
        store(shelf, record.answer, false);
}

void Bookie::sync(std::vector<Message>& out) {
    for (const JournalRecord& record : journal_) {
        make_durable(record);
        if (record.answers) out.push_back(record.answer);
    }
    journal_.clear();
}

void Bookie::crash(Random& random, int ledgers_used) {
    const int kept = random.below(static_cast<int>(journal_.size()) + 1);
    for (int i = 0; i < kept; i++) make_durable(journal_[static_cast<std::size_t>(i)]);
    journal_.clear();
    doomed.reset();
    std::copy_n(durable_.begin(), ledgers_used, accepted_.begin());
}

void Bookie::wipe(int ledgers_used) {
    std::fill_n(accepted_.begin(), ledgers_used, Shelf{});
    std::fill_n(durable_.begin(), ledgers_used, Shelf{});
    journal_.clear();
    doomed.reset();
}

void Bookie::forget_fences(int ledgers_used) {
    suspect(ledgers_used);
    for (int i = 0; i < ledgers_used; i++) accepted_[i].fenced = durable_[i].fenced = false;
}

Copy Bookie::tool_reads(int ledger, int entry, bool fence, std::vector<Message>& out) {
    sync(out);
    Shelf& shelf = accepted_[ledger];
    const int wanted = entry < 0 ? shelf.last : entry;
    const Copy copy = wanted < 0 ? Copy{} : shelf.entries[wanted];
    if (!fence) return copy;
    shelf.fenced = true;
    JournalRecord record{.fence = true, .answers = false, .answer = {}};
    record.answer.ledger = static_cast<std::int16_t>(ledger);
    if (copy.value != 0)
        make_durable(record);
    else
        journal_.push_back(record);
    return copy;
}

void Bookie::tool_adds(int ledger, int entry, Copy copy, Random& random, std::vector<Message>& out) {
    sync(out);
    Message add;
    add.ledger = static_cast<std::int16_t>(ledger);
    add.entry = static_cast<std::int16_t>(entry);
    add.copy = copy;
    const bool keep_first = own || random.chance(50);
    store(accepted_[ledger], add, keep_first);
    store(durable_[ledger], add, keep_first);
}

void Bookie::keep_state(int ledgers_used) { std::copy_n(durable_.begin(), ledgers_used, kept_.begin()); }

void Bookie::suspect(int ledgers_used) {
    for (int i = 0; own && i < ledgers_used; i++) suspect_.set(static_cast<std::size_t>(i));
}

void Bookie::return_state(int ledgers_used) {
    suspect(ledgers_used);
    std::copy_n(kept_.begin(), ledgers_used, durable_.begin());
    std::copy_n(kept_.begin(), ledgers_used, accepted_.begin());
}

void Bookie::remove(int ledger) {
    // The running process remembers a deleted ledger's fence, but a restarted one does not.
    const bool fenced = accepted_[ledger].fenced;
    accepted_[ledger] = Shelf{};
    accepted_[ledger].fenced = fenced;
    durable_[ledger] = Shelf{};
}

}  // namespace millrace::model
