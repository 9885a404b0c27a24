// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/inspect/store_view.h"

#include <algorithm>
#include <utility>

#include "segmentstore/store/store_format.h"

namespace millrace::inspect {

namespace {

// A view admits no appends and reads little.
constexpr std::size_t kCreditBytes = 1;
constexpr std::size_t kCacheBytes = 8 * 1024 * 1024;

}  // namespace

StoreView::StoreView() : credits_{kCreditBytes}, cache_{kCacheBytes} {}

StoreView::~StoreView() {
    // Destroy the containers before their logs and the shared resources.
    for (Slot& slot : slots_) slot.container.reset();
}

Task<Result<std::unique_ptr<StoreView>>> StoreView::open(Runtime runtime, StorePlace place) {
    MR_CO_TRY(const segmentstore::StoreFormat format,
              co_await segmentstore::read_store_format(runtime, place.data_directory));
    std::unique_ptr<StoreView> view{new StoreView};
    MR_CO_TRY(view->storage_, co_await storage::open_storage(runtime, place.storage()));
    if (view->storage_->id() != format.storage) {
        co_return Error{ErrorCode::kFailedPrecondition, "'" + place.storage() +
                                                            "' is the long-term storage of another store, not of '" +
                                                            place.data_directory + "'"};
    }
    MR_CO_TRY(view->journal_, co_await log::JournalView::open(runtime, place.journal(), format.journal));
    view->slots_.resize(format.containers);
    for (const ContainerId id : view->journal_->logs()) {
        if (id.number() >= format.containers) {
            co_await view->close();
            co_return Error{ErrorCode::kCorrupt, place.journal() + " has log " + to_string(id) + ", the store has " +
                                                     std::to_string(format.containers) + " containers"};
        }
        Slot& slot = view->slots_[id.number()];
        slot.log = view->journal_->log(id);
        container::ContainerOptions options;
        options.id = id;
        options.storage = view->storage_.get();
        options.read_only = true;
        slot.container = std::make_unique<container::Container>(
            runtime.executor, runtime.clock, *slot.log, view->credits_, view->cache_, std::move(options), [](Error) {});
        Result<void> recovered = co_await slot.container->recover();
        if (!recovered) {
            co_await slot.container->close();
            slot.container.reset();
            slot.trouble = std::move(recovered).error();
        }
    }
    co_return std::move(view);
}

Task<void> StoreView::close() {
    for (Slot& slot : slots_) {
        if (slot.container) co_await slot.container->close();
    }
    for (const auto& other : others_) co_await other->close();
}

bool StoreView::whole() const {
    return std::ranges::none_of(slots_, [](const Slot& slot) { return slot.trouble.has_value(); });
}

void StoreView::complete_from(std::unique_ptr<StoreView> other) {
    for (std::size_t i = 0; i < std::min(slots_.size(), other->slots_.size()); ++i) {
        if (slots_[i].trouble && !other->slots_[i].trouble) std::swap(slots_[i], other->slots_[i]);
    }
    others_.push_back(std::move(other));
}

const container::Container* StoreView::container(ContainerId id) const {
    return slots_.at(id.number()).container.get();
}

const log::DurableLog* StoreView::log(ContainerId id) const { return slots_.at(id.number()).log.get(); }

}  // namespace millrace::inspect
