// SPDX-License-Identifier: Apache-2.0
#include "controller/store/change_log.h"

#include <iterator>
#include <utility>

#include "common/runtime/mutant.h"
#include "controller/store/paths.h"

namespace millrace::controller::store {

namespace {

// The tag and the length of a path in a message.
constexpr std::size_t kBytesPerPath = 3;

bool has_followers(const std::string& path) { return !path.starts_with(kIntents) && !path.starts_with(kWriters); }

}  // namespace

records::MetadataChanges ChangeLog::since(const records::MetadataChanges& seen) const {
    records::MetadataChanges changes;
    changes.set_version(1);
    changes.set_log(id_);
    changes.set_sequence(sequence_);
    changes.set_complete(seen.log() == id_ && seen.sequence() >= forgotten_);
    if (!changes.complete()) return changes;
    for (auto at = in_order_.upper_bound(seen.sequence()); at != in_order_.end(); ++at) changes.add_paths(*at->second);
    if (MR_MUTANT("changes.omit_pending")) return changes;
    // Other sessions may see a write before this one gets the reply.
    for (const auto& [nonce, paths] : pending_) {
        for (const std::string& path : paths) changes.add_paths(path);
    }
    return changes;
}

Task<Result<metadata::ChangeId>> ChangeLog::do_multi(std::vector<metadata::Operation> operations, metadata::Nonce nonce,
                                                     Purpose purpose) {
    std::vector<std::string>& paths = pending_[nonce];
    for (const metadata::Operation& operation : operations) {
        if (!std::holds_alternative<metadata::Check>(operation) && has_followers(path_of(operation)))
            paths.push_back(path_of(operation));
    }
    recorder_.note(nonce, operations);
    Result<metadata::ChangeId> result = co_await session_.multi(std::move(operations), nonce, purpose);
    if (result || result.error().fate() != Fate::kUnknown)
        recorder_.settle(nonce, result ? *result : metadata::ChangeId{});
    if (result) {
        note(nonce);
    } else if (result.error().fate() != Fate::kUnknown) {
        pending_.erase(nonce);
    } else {
        unknown_.push_back(nonce);
        for (; unknown_.size() > metadata::kUnsettledMax; unknown_.pop_front()) note(unknown_.front());
    }
    co_return result;
}

Task<Result<std::optional<metadata::ChangeId>>> ChangeLog::fate_of(metadata::Nonce nonce) {
    Result<std::optional<metadata::ChangeId>> fate = co_await session_.fate_of(nonce);
    if (fate) note(nonce);
    if (fate) recorder_.settle(nonce, fate->value_or(metadata::ChangeId{}));
    co_return fate;
}

void ChangeLog::note(metadata::Nonce nonce) {
    auto write = pending_.extract(nonce);
    if (write.empty()) return;
    for (std::string& path : write.mapped()) {
        const auto [entry, is_new] = latest_.try_emplace(std::move(path));
        if (is_new) bytes_ += entry->first.size() + kBytesPerPath;
        in_order_.erase(std::exchange(entry->second, ++sequence_));
        in_order_.emplace(sequence_, &entry->first);
    }
    while (bytes_ > kBytesMax) {
        const auto oldest = in_order_.extract(in_order_.begin());
        forgotten_ = oldest.key();
        bytes_ -= oldest.mapped()->size() + kBytesPerPath;
        latest_.erase(latest_.find(*oldest.mapped()));
    }
}

Task<ChangedPaths> OwnChanges::poll() {
    seen_ = log_.since(seen_);
    auto paths = std::exchange(*seen_.mutable_paths(), {});
    if (!seen_.complete() || clock_.now() >= trusted_until_) {
        trusted_until_ = clock_.now() + kTrustedFor;
        co_return std::nullopt;
    }
    co_return std::vector<std::string>(std::make_move_iterator(paths.begin()), std::make_move_iterator(paths.end()));
}

}  // namespace millrace::controller::store
