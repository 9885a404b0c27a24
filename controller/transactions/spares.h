// SPDX-License-Identifier: Apache-2.0
//
// The spare transactions of a busy stream. They begin in writes that the record gets anyway, so that a client's begin
// needs no write. The record lists them as open; only the coordinator that made them knows that they are spare. Pure.
#pragma once

#include <algorithm>
#include <chrono>
#include <vector>

#include "common/runtime/clock.h"
#include "common/runtime/mutant.h"
#include "controller/transactions/book.h"

namespace millrace::controller::transactions {

class Spares {
public:
    static constexpr std::size_t kMax = 64;
    // A client gets no older spare. The stored lease is longer by this time, so that it never ends early.
    static constexpr std::chrono::milliseconds kLife{1000};

    struct Spare {
        Id id;
        std::chrono::milliseconds lease;
        MonotonicTime made_at;
    };
    using List = std::vector<Spare>;

    std::size_t size() const { return spares_.size(); }
    // The stream's record when the spares began. They are of use only while it is current.
    const store::SharedStream& stream() const { return stream_; }

    // Returns `count` spares or none. A miss soon after another begin raises the number that make() aims at.
    List take(std::size_t count, std::chrono::milliseconds lease, MonotonicTime now) {
        const bool is_busy = now < busy_until_;
        busy_until_ = now + kLife;
        const auto is_usable = [&](const Spare& one) { return one.lease == lease && now < one.made_at + kLife; };
        if (std::cmp_less(std::ranges::count_if(spares_, is_usable), count)) {
            wanted_ = is_busy ? std::min(kMax, wanted_ + count) : 0;
            lease_ = lease;
            return {};
        }
        List taken;
        List kept;
        for (const Spare& one : spares_) (taken.size() < count && is_usable(one) ? taken : kept).push_back(one);
        spares_ = std::move(kept);
        return taken;
    }
    // Gives up a transaction that no client will get.
    void discard(Id id) { discarded_.push_back(id); }

    // Withdraws the spares that are discarded, too old, or older than the stream's record. Returns their number.
    std::size_t withdraw(Book& book, MonotonicTime now) {
        const store::StoredStream& stream = *book.state().stream;
        const bool is_current = stream_ && stream_->created == stream.created && stream_->version == stream.version;
        const std::size_t dropped = std::erase_if(spares_, [&](const Spare& one) {
            if (is_current && now < one.made_at + kLife) return false;
            discarded_.push_back(one.id);
            return true;
        });
        wanted_ -= std::min(wanted_, dropped);
        for (const Id id : discarded_) book.withdraw(id);
        return discarded_.size();
    }
    // Begins the spares that are lacking.
    List make(Book& book, MonotonicTime now) const {
        List made;
        while (now < busy_until_ && spares_.size() + made.size() < wanted_ &&
               store::unfinished_count(book.state().record) < kUnfinishedMax / 2) {
            const auto lease = MR_MUTANT("transactions.spare_has_plain_lease") ? lease_ : lease_ + kLife;
            const Result<Id> id = book.create(lease);
            if (!id) break;
            made.push_back({*id, lease_, now});
        }
        return made;
    }
    // Call this with the results of withdraw() and make(), once the record is saved.
    void saved(store::SharedStream stream, std::size_t withdrawn, const List& made) {
        discarded_.erase(discarded_.begin(), discarded_.begin() + static_cast<std::ptrdiff_t>(withdrawn));
        spares_.insert(spares_.end(), made.begin(), made.end());
        stream_ = std::move(stream);
    }
    void want_none() { wanted_ = 0; }

private:
    List spares_;
    std::vector<Id> discarded_;  // the record may still list them
    store::SharedStream stream_;
    std::size_t wanted_ = 0;
    std::chrono::milliseconds lease_{};
    MonotonicTime busy_until_ = MonotonicTime::min();
};

}  // namespace millrace::controller::transactions
