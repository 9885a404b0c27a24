// SPDX-License-Identifier: Apache-2.0
#include "client/segment/append_pool.h"

#include "client/segment/append_connection.h"
#include "client/segment/retry.h"

namespace millrace::client {

Result<AppendConnection*> AppendPool::connection_for(const Endpoint& store, const WriterId& writer,
                                                     Deadline connect_by) {
    if (gate_.closed()) return closing_error();
    AppendConnection* chosen = nullptr;
    std::size_t writers_left = 0;
    for (const auto& connection : connections_) {
        if (connection->store() != store) continue;
        // On the same connection, the new set-up cannot overtake the writer's earlier frames.
        if (connection->knows(writer)) return connection.get();
        writers_left += connection->writers_left();
        if (chosen == nullptr && writers_left > 0) chosen = connection.get();
    }
    if (chosen == nullptr) return open(store, connect_by);
    // The next connection opens early, so that no successor of a sealed segment waits for it.
    if (writers_left == writers_max_ / 16) open(store, connect_by);
    return chosen;
}

AppendConnection* AppendPool::open(const Endpoint& store, Deadline connect_by) {
    const auto connection = std::make_shared<AppendConnection>(runtime_, store, resources_, writers_max_);
    connections_.push_back(connection);
    gate_.spawn(runtime_.executor, [this, connection, connect_by]() -> Task<void> {
        co_await connection->run(connect_by);
        std::erase(connections_, connection);
    });
    return connection.get();
}

Task<void> AppendPool::close() {
    gate_.shut();
    for (const auto& connection : connections_) connection->shut(closing_error());
    co_await gate_.close();
}

}  // namespace millrace::client
