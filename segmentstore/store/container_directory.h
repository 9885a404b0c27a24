// SPDX-License-Identifier: Apache-2.0
//
// Lists the containers that currently serve in this process. A connection may keep a handle after its container has
// closed; the container then answers every call with kStopped. Thread rule: one executor.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "common/model/ids.h"
#include "common/model/segment_name.h"
#include "common/runtime/signal.h"
#include "segmentstore/container/container.h"

namespace millrace::tables {
class Tables;
struct Shared;
}  // namespace millrace::tables

namespace millrace::segmentstore {

using ContainerHandle = std::shared_ptr<container::Container>;

class ContainerDirectory {
public:
    // `containers` is the total number of containers across all stores.
    explicit ContainerDirectory(std::uint32_t containers) : places_(containers), moves_(containers) {}

    std::uint32_t size() const { return static_cast<std::uint32_t>(places_.size()); }
    // The container that owns this segment name, on whichever store it runs.
    ContainerId container_of(std::string_view segment) const { return millrace::container_of(segment, size()); }

    // Returns an empty handle if the container does not serve here now.
    const ContainerHandle& find(ContainerId id) const { return places_[id.number()].container; }
    // Null if the container does not serve here now, or the store has no tables. Valid until the caller suspends.
    tables::Tables* tables_of(ContainerId id) const { return places_[id.number()].tables; }
    // Whether the container is opening, so that requests may wait for it.
    bool is_opening(ContainerId id) const { return places_[id.number()].opening; }

    void set_serving(ContainerId id, ContainerHandle container, tables::Tables* its_tables = nullptr) {
        set(id, {std::move(container), false, its_tables});
    }
    void set_opening(ContainerId id) {
        moves_[id.number()].moved = false;
        set(id, {nullptr, true});
    }
    void set_away(ContainerId id) { set(id, {}); }

    // While a container is paused, sessions hold its new requests, whether it is still open or not.
    bool is_paused(ContainerId id) const { return moves_[id.number()].paused; }
    void set_paused(ContainerId id, bool paused) {
        moves_[id.number()].paused = paused;
        changed_.notify_all();
    }
    // Whether another store serves the container or is about to, so that clients should ask for its address at once.
    bool moves_away(ContainerId id) const { return is_paused(id) || moves_[id.number()].moved; }
    // Marks the container as moved until it opens here again.
    void set_moved(ContainerId id) { moves_[id.number()].moved = true; }

    // Notified after each change of the above.
    Signal& changed() { return changed_; }

    template <class F>
    void for_each(F&& visit) const {
        for (const Place& place : places_) {
            if (place.container) visit(*place.container);
        }
    }

private:
    struct Place {
        ContainerHandle container;
        bool opening = false;
        tables::Tables* tables = nullptr;
    };

    struct Move {
        bool paused = false;
        bool moved = false;
    };

    void set(ContainerId id, Place place) {
        places_[id.number()] = std::move(place);
        changed_.notify_all();
    }

    std::vector<Place> places_;
    std::vector<Move> moves_;
    Signal changed_;
};

}  // namespace millrace::segmentstore
