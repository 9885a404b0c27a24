// SPDX-License-Identifier: Apache-2.0
//
// Lets one history own a long-term storage (docs/internals/decisions/ownership.md). A history is a server or a cluster
// with all that it remembers; a clone or a rollback starts a second one with the same storage id.
//
// A history extends a chain of links in the storage. It records each link before it creates it, so a newer link that
// it never recorded proves that another history has the storage. A recorded link that the storage lacks shows that
// this process sees an older copy of the storage.
// Thread rule: one executor. Lifetime: close() must have completed before destruction; guarded storages end first.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "segmentstore/storage/history/history_folder.h"

namespace millrace::storage {

enum class HistoryRole : std::uint8_t {
    kServer,    // extends the chain, and answers questions until close()
    kVisitor,   // a command that makes a server's checks, but never takes the storage
    kOperator,  // takes the storage in whatever state it is, unless running servers object
};

struct HistoryOptions {
    HistoryRole role = HistoryRole::kServer;
    std::string name;         // of this process, for the messages of others
    std::uint32_t node = 0;   // 0 for a standalone server and for commands
    std::uint64_t place = 0;  // see HistoryMember; 0: unknown
    // The storage itself has just found out that no other standalone server runs on it.
    bool is_known_alone = false;
    // Runs once, when an admitted server has lost the storage. The server must stop acknowledging.
    std::function<void(const Error&)> on_lost = nullptr;
    // Listings cost money, so an idle server rests until another process wakes it. See HistoryFolder::wake().
    bool may_rest = false;
};

class StorageHistory {
public:
    // While the storage changes, a link follows this often. A copy that is younger than this can pass for its original
    // if that has died meanwhile.
    static constexpr std::chrono::seconds kLinkEvery{5};

    StorageHistory(Runtime runtime, std::unique_ptr<LongTermStorage> storage, std::unique_ptr<HistoryKeeper> keeper,
                   HistoryOptions options);

    // Finds out whether this process may use the storage. kFailedPrecondition says why not. After a transient error,
    // the caller may try again. A full storage or disk is no obstacle for a server.
    Task<Result<void>> admit();
    // Makes admit() return kClosed soon.
    void interrupt() { interrupted_ = true; }
    // Returns the storage behind a check of every write and removal, which fail with kUnavailable while this history
    // cannot show that it owns the storage. REQUIRES: admit() has succeeded.
    std::unique_ptr<LongTermStorage> guarded();

    // Records a clean stop, which spares the next start its question. Call it after the last change of the storage,
    // while the keeper still works. Gives up after a short time.
    Task<void> record_stop();
    Task<void> close();

private:
    friend class GuardedStorage;
    enum class Change : std::uint8_t { kWrite, kRemoval, kDocument };
    struct SharedCheck {
        std::optional<Result<void>> outcome;
        Signal done;
    };

    Task<Result<void>> may_change(Change change);
    void note_change() { owed_ = record().next_number(); }

    const HistoryRecord& record() const { return stored_.record; }
    void adopt(StoredHistory stored);
    Task<Result<void>> refresh();
    Task<Result<void>> write(HistoryRecord next);
    std::optional<HistoryLink> rival_in(const HistoryListing& listing) const;
    bool lacks_newest(const HistoryListing& listing) const;
    // Lists the folder, and sets `behind_`. kFailedPrecondition: the storage is lost.
    Task<Result<HistoryListing>> look(bool answers = false);
    // Like look(), but also fails on an older copy of a cluster's storage.
    Task<Result<HistoryListing>> check();
    // Like check(). Calls that come together share a listing, which begins after each of them.
    Task<Result<void>> check_together();
    Error lose(std::string why);
    Error another_storage(ErrorCode code) const;

    // Adds a link, unless one with at least the number `needed` exists.
    Task<Result<void>> extend(std::uint64_t needed);
    Task<Result<void>> try_to_extend(std::uint64_t needed);
    Task<Result<void>> confirm_link();
    void enter_as_member(HistoryRecord& next) const;
    bool is_recorded_member() const;
    Task<void> answer(HistoryListing listing);
    // Whether this server has nothing to do or to expect.
    bool is_calm() const;
    // Returns false if the folder cannot be listed.
    Task<bool> listen();
    Task<void> prepare_rest();
    // Whether the polls of a rest show that the storage is in place.
    bool rests_soundly() const { return rests_ && is_calm() && runtime_.clock.now() < heard_at_ + 2 * kHistoryPoll; }
    Task<void> keep_listening();
    Task<void> keep_extending();

    Task<Result<void>> ask(bool is_original);
    Task<Result<void>> await_answer(std::uint64_t question, bool is_original);

    const Runtime runtime_;
    const std::unique_ptr<LongTermStorage> storage_;
    const std::unique_ptr<HistoryKeeper> keeper_;
    const HistoryOptions options_;
    HistoryFolder folder_{*storage_};
    StoredHistory stored_;
    HistoryLink plan_;            // recorded by this process, and not yet confirmed
    std::uint64_t accepted_ = 0;  // the operator accepts foreign links up to this number
    std::uint64_t owed_ = 0;      // the last change awaits a link with at least this number
    bool is_asked_ = false;       // a new question awaits a link
    bool behind_ = false;         // the last listing lacked the newest link
    bool others_are_gone_ = false;
    std::optional<Error> lost_;
    std::map<std::uint64_t, MonotonicTime> answered_;   // the listed questions
    MonotonicTime extended_at_ = runtime_.clock.now();  // by any process
    MonotonicTime checked_at_ = MonotonicTime::min();   // the beginning of the last check that passed
    MonotonicTime retry_at_ = MonotonicTime::min();     // after a failure to extend
    std::shared_ptr<SharedCheck> next_check_;
    std::optional<std::uint64_t> rest_;  // the nonce of this server's document
    bool prepares_rest_ = false;
    bool rests_ = false;                               // a listing after the document's creation has found nothing new
    MonotonicTime stirred_at_ = runtime_.clock.now();  // the last reason not to rest
    MonotonicTime heard_at_{};                         // the beginning of the last poll that found the document
    MonotonicTime listened_at_{};                      // the last poll with a listing
    bool admitted_ = false;
    bool interrupted_ = false;
    bool stopping_ = false;
    Permits extending_{1};
    Signal work_;
    Signal stopped_;
    Gate gate_;
};

}  // namespace millrace::storage
