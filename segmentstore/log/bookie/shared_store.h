// SPDX-License-Identifier: Apache-2.0
//
// Lets all event loops use a LedgerStore, which belongs to the journal's loop. The store alone orders adds and fences,
// and a crossing only delays them, as a network does.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <utility>

#include "common/runtime/courier.h"
#include "common/runtime/other_loops.h"
#include "segmentstore/log/bookie/ledger_store.h"

namespace millrace::bookie {

// Lifetime: may outlive `store`, if `stopped` was set and `calls` has closed.
struct SharedStore {
    // Runs a short call that never waits, and returns its result. Any loop but a journal's own.
    template <class F>
    auto look(F call) const {
        std::optional<decltype(call(store))> result;
        loop.while_paused([&] { result.emplace(call(store)); });
        return std::move(*result);
    }

    const loops::JournalLoop loop;
    LedgerStore& store;
    std::atomic<bool> stopped{false};
    Gate calls{};  // belongs to the journal's loop
};

// Carries the calls of one loop to the store. Adds begin there in order, and before later calls.
// Thread rule: the caller's loop.
class StoreCalls {
public:
    using Found = LedgerStore::Found;
    using Work = UniqueFunction<Task<Found>(LedgerStore&)>;
    // Gets nothing if the bookie has stopped. The work may still have taken effect.
    using Done = UniqueFunction<void(std::optional<Found>)>;

    StoreCalls(const Executor& caller, std::shared_ptr<SharedStore> shared) : shared_{std::move(shared)} {
        if (caller == shared_->loop.runtime.executor) return;
        there_.emplace(caller, shared_->loop.runtime.executor);
        back_.emplace(shared_->loop.runtime.executor, caller);
    }

    bool stopped() const { return shared_->stopped; }

    // `work` runs on the journal's loop. `done` runs, and is destroyed, on the caller's; after a stop maybe at once.
    void call(Work work, Done done) {
        cross(std::move(done), [work = std::move(work)](SharedStore& shared, Done answer) mutable {
            shared.calls.spawn(shared.loop.runtime.executor,
                               [&shared, work = std::move(work), answer = std::move(answer)]() mutable -> Task<void> {
                                   Found found = co_await work(shared.store);
                                   answer(shared.stopped ? std::nullopt : std::optional{std::move(found)});
                               });
        });
    }

    // An add needs no coroutine, so it can begin before a call() that preceded it.
    void add(LedgerId id, EntryId entry, std::vector<Bytes> encoded, LedgerStore::Add kind, Done done) {
        cross(std::move(done),
              [id, entry, encoded = std::move(encoded), kind](SharedStore& shared, Done answer) mutable {
                  auto added = [&shared, pass = shared.calls.enter().value(),
                                answer = std::move(answer)](Status status) mutable {
                      answer(shared.stopped ? std::nullopt : std::optional{Found{status}});
                  };
                  shared.store.add(id, entry, std::move(encoded), kind, std::move(added));
              });
    }

private:
    template <class F>
    void cross(Done done, F begin) {
        if (!there_) return stopped() ? done(std::nullopt) : begin(*shared_, std::move(done));
        Done answer = [back = *back_, done = std::move(done)](std::optional<Found> found) mutable {
            back.send([done = std::move(done), found = std::move(found)]() mutable { done(std::move(found)); });
        };
        there_->send([shared = shared_, begin = std::move(begin), answer = std::move(answer)]() mutable {
            shared->stopped ? answer(std::nullopt) : begin(*shared, std::move(answer));
        });
    }

    const std::shared_ptr<SharedStore> shared_;
    std::optional<loops::Courier> there_;
    std::optional<loops::Courier> back_;
};

}  // namespace millrace::bookie
