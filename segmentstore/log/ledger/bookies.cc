// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/bookies.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "common/runtime/clock.h"
#include "common/runtime/crossing.h"
#include "common/runtime/gate.h"
#include "common/runtime/rare.h"
#include "common/runtime/signal.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/bookie_protocol/ledger_paths.h"
#include "segmentstore/log/bookie_protocol/service_info.h"
#include "segmentstore/log/ledger/bookie_connection.h"
#include "segmentstore/log/ledger/gone_bookies.h"

namespace millrace::ledger {
namespace {

// The pause between attempts to read the list.
constexpr std::chrono::milliseconds kRetryPause{500};
// Noticing a ZooKeeper outage can take seconds. After this time, fall back to the last known address.
constexpr std::chrono::seconds kResolveLimit{1};
// Timeout of one connection attempt. It is short, so that close() does not wait long.
constexpr std::chrono::seconds kConnectLimit{2};

// BookKeeper's root in the metadata store.
const std::string kAvailable = "/bookkeeper" + std::string{bookkeeper::kAvailablePath};
const std::string kReadOnly = kAvailable + "/" + std::string{bookkeeper::kReadOnlyName};

std::string machine_of(const ByteStream& stream) {
    const std::string peer = stream.peer();
    return peer.substr(0, peer.rfind(':'));
}

class ListedBookies final : public Bookies {
public:
    ListedBookies(Runtime runtime, metadata::Sessions& sessions, const std::string& password, AddressBook address_book,
                  NetworkBook network_book)
        : runtime_{runtime},
          sessions_{sessions},
          key_{bookkeeper::master_key(password)},
          address_book_{std::move(address_book)},
          network_book_{std::move(network_book)} {}

    void start() {
        gate_.spawn(runtime_.executor, [this] { return follow_list(); });
    }

    std::vector<BookieId> writable() const override { return writable_; }
    Task<Result<std::shared_ptr<BookieConnection>>> connect(BookieId bookie, Deadline deadline) override;
    Task<Result<std::shared_ptr<BookieConnection>>> open_lane(BookieId bookie, LaneSite site) override;
    Task<void> close() override;

private:
    // Shared with the watcher, which may outlive this object.
    struct Changes {
        std::uint64_t count = 0;
        Signal signal;
    };
    struct Known {
        std::shared_ptr<BookieConnection> connection;
        std::weak_ptr<BookieConnection> unproven;
        bool connecting = false;
        std::optional<Endpoint> address;  // the last one that worked or was registered
        std::string machine;              // where its host name led
        MonotonicTime tried_at{};
    };
    using Address = Result<Endpoint>;

    Task<void> follow_list();
    Task<bool> read_list();
    Task<Result<std::shared_ptr<BookieConnection>>> open(BookieId bookie, Deadline deadline);
    Task<Address> address_of(BookieId bookie, Deadline deadline);
    static Task<Address> registered_address(std::shared_ptr<metadata::MetadataStore> session, BookieId bookie);

    Network& network_of(const BookieId& bookie) const {
        Network* const chosen = network_book_ ? network_book_(bookie) : nullptr;
        return chosen != nullptr ? *chosen : runtime_.network;
    }
    Error closed() const { return Error{ErrorCode::kClosed, "the connections to bookies are closed"}; }

    Runtime runtime_;
    metadata::Sessions& sessions_;
    const bookkeeper::MasterKey key_;
    const AddressBook address_book_;
    const NetworkBook network_book_;
    std::vector<BookieId> writable_;
    std::map<BookieId, Known> known_;
    const std::shared_ptr<Changes> changes_ = std::make_shared<Changes>();
    Signal connected_;  // also notified when an attempt fails
    Gate gate_;
};

Task<void> ListedBookies::follow_list() {
    while (!gate_.closed()) {
        const std::uint64_t seen = changes_->count;
        const bool is_watched = co_await read_list();
        while (!gate_.closed() && changes_->count == seen) {
            if (is_watched) {
                co_await changes_->signal.wait();
            } else {
                co_await changes_->signal.wait_until(runtime_.clock, runtime_.clock.now() + kRetryPause);
                break;
            }
        }
    }
}

// Returns true if it set a watch on the list.
Task<bool> ListedBookies::read_list() {
    const auto session = sessions_.current();
    if (!session) co_return false;
    auto names = co_await session->children(
        kAvailable, {metadata::Freshness::kSession, [changes = changes_](const metadata::WatchEvent&) {
                         ++changes->count;
                         changes->signal.notify_all();
                     }});
    if (!names) {
        // A missing node means that no bookie has ever registered.
        if (names.error().is(ErrorCode::kNotFound)) writable_.clear();
        co_return false;
    }
    std::erase(*names, bookkeeper::kReadOnlyName);
    if (*names != writable_) {
        std::string list;
        for (const BookieId& id : *names) list += (list.empty() ? "" : ",") + id;
        MR_LOG_INFO("bookies listed", {"writable", list});
        writable_ = std::move(*names);
    }
    co_return true;
}

Task<Result<std::shared_ptr<BookieConnection>>> ListedBookies::connect(BookieId bookie, Deadline deadline) {
    const auto pass = gate_.enter();
    if (!pass) co_return closed();
    for (;;) {
        Known& known = known_[bookie];  // map elements have stable addresses
        // The bookie has moved, so the connection leads to its predecessor or to another one.
        const std::optional<Endpoint> listed = address_book_ ? address_book_(bookie) : std::nullopt;
        if (known.connection && listed && listed != known.address) known.connection->close();
        if (known.connection && known.connection->is_open()) co_return known.connection;
        if (!known.connecting) break;
        if (!co_await connected_.wait_until(runtime_.clock, deadline.when())) {
            co_return Error{ErrorCode::kUnavailable,
                            "cannot reach bookie " + bookie + ": another attempt is still in progress"};
        }
        if (gate_.closed()) co_return closed();
    }
    Known& known = known_[bookie];
    known.connecting = true;
    known.tried_at = runtime_.clock.now();
    forget_oldest_gone(known_, [](const Known& one) {
        const bool is_used = one.connecting || (one.connection && one.connection->is_open());
        return is_used ? std::nullopt : std::optional{one.tried_at};
    });
    auto connection = co_await open(bookie, deadline);
    known.connecting = false;
    if (connection) known.connection = *connection;
    connected_.notify_all();
    // If close() ran meanwhile, it missed this connection.
    if (gate_.closed() && connection) (*connection)->close();
    if (gate_.closed()) co_return closed();
    co_return connection;
}

Task<Result<std::shared_ptr<BookieConnection>>> ListedBookies::open(BookieId bookie, Deadline deadline) {
    for (;;) {
        MR_CO_TRY(const Endpoint address, co_await address_of(bookie, deadline));
        const auto limit = std::min(deadline.when(), runtime_.clock.now() + kConnectLimit);
        auto stream = co_await network_of(bookie).connect(address, Deadline{limit});
        if (stream) {
            known_[bookie].address = address;
            known_[bookie].machine = machine_of(**stream);
            auto connection = make_bookie_connection(runtime_, gate_, bookie, std::move(*stream), key_);
            if (!address_book_ || !address_book_(bookie)) co_return connection;
            known_[bookie].unproven = connection;
            const MonotonicTime latest = std::min(deadline.when(), runtime_.clock.now() + kConnectLimit);
            const Clock::TimerId timer =
                runtime_.clock.schedule(latest, runtime_.executor, [connection] { connection->close(); });
            const Result<void> named = co_await check_bookie_name(connection, address.to_string());
            runtime_.clock.cancel(timer);
            if (named) co_return connection;
            connection->close();
            if (named.error().is(ErrorCode::kWrongHost)) co_return named.error();
            co_return Error{ErrorCode::kUnavailable,
                            "bookie " + bookie + " at " + address.to_string() + " does not answer"};
        }
        // Logs treat a bookie that refuses TLS like one that is down, and move to others.
        if (stream.error().is(ErrorCode::kUnauthenticated)) {
            co_return Error{ErrorCode::kUnavailable, "cannot reach bookie " + bookie + ": " + stream.error().detail()};
        }
        // Retry only after a timeout. A refusal means that the bookie is down.
        const bool silent = runtime_.clock.now() >= limit && !deadline.passed(runtime_.clock);
        if (!silent || gate_.closed()) co_return std::move(stream).error().while_doing("cannot reach bookie " + bookie);
    }
}

Task<Result<std::shared_ptr<BookieConnection>>> ListedBookies::open_lane(BookieId bookie, LaneSite site) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const std::optional<Endpoint> address = known_[bookie].address;
    if (!address) co_return Error{ErrorCode::kUnavailable, "its address is not known"};
    const bool has_name = address_book_ && address_book_(bookie);
    const Deadline deadline = Deadline::after(runtime_.clock, kConnectLimit);
    MR_CO_TRY(std::unique_ptr<ByteStream> stream, co_await network_of(bookie).connect(*address, deadline));
    if (machine_of(*stream) != known_[bookie].machine)
        co_return Error{ErrorCode::kUnavailable, address->host + " now leads to another machine"};
    const Runtime& loop = site.runtime;
    if (!site.move(*stream, loop.executor)) co_return Error{ErrorCode::kUnavailable, "the connection cannot move"};
    co_return co_await on(loop.executor, [&]() -> Task<Result<std::shared_ptr<BookieConnection>>> {
        auto lane = make_bookie_connection(loop, site.gate, bookie, std::move(stream), key_);
        const Clock::TimerId timer = loop.clock.schedule(deadline.when(), loop.executor, [lane] { lane->close(); });
        Result<void> answered = ok();
        if (has_name) {
            answered = co_await check_bookie_name(lane, address->to_string(), EntryId{1});
        } else if (const auto read = co_await lane->read(kProbedLedger, EntryId{0}, Fence::kNo);
                   !read && ends_connection(read.error())) {
            answered = read.error();
        }
        loop.clock.cancel(timer);
        if (answered) co_return lane;
        lane->close();
        co_return answered.error();
    });
}

// Asks ZooKeeper each time, because a bookie may have moved.
Task<ListedBookies::Address> ListedBookies::address_of(BookieId bookie, Deadline deadline) {
    if (const std::optional<Endpoint> known = address_book_ ? address_book_(bookie) : std::nullopt) co_return *known;
    const auto answer = std::make_shared<OneShot<Address>>();
    gate_.spawn(runtime_.executor, [answer, session = sessions_.current(), bookie]() -> Task<void> {
        answer->set(co_await registered_address(session, bookie));
    });
    Address address = Error{ErrorCode::kUnavailable, "ZooKeeper does not answer"};
    const std::optional<Endpoint>& last = known_[bookie].address;
    const MonotonicTime limit =
        last ? std::min(deadline.when(), runtime_.clock.now() + kResolveLimit) : deadline.when();
    if (auto found = co_await answer->wait_until(runtime_.clock, limit)) address = std::move(*found);
    if (address) {
        known_[bookie].address = *address;
        co_return address;
    }
    if (last) {
        MR_PROBE("ledger.last_address_used");
        co_return *last;
    }
    co_return Error{ErrorCode::kUnavailable,
                    "the address of bookie " + bookie + " is not known: " + address.error().detail()};
}

Task<ListedBookies::Address> ListedBookies::registered_address(std::shared_ptr<metadata::MetadataStore> session,
                                                               BookieId bookie) {
    if (!session) co_return Error{ErrorCode::kUnavailable, "there is no session with ZooKeeper yet"};
    auto node = co_await session->get(kAvailable + "/" + bookie);
    if (!node && node.error().is(ErrorCode::kNotFound)) node = co_await session->get(kReadOnly + "/" + bookie);
    if (!node && node.error().is(ErrorCode::kNotFound))
        co_return Error{ErrorCode::kNotFound, "it is not registered in ZooKeeper"};
    if (!node) co_return std::move(node).error();
    co_return bookkeeper::bookie_address(bookie, node->value);
}

Task<void> ListedBookies::close() {
    gate_.shut();
    for (auto& [id, known] : known_) {
        if (known.connection) known.connection->close();
        if (const auto unproven = known.unproven.lock()) unproven->close();
    }
    changes_->signal.notify_all();
    connected_.notify_all();
    co_await gate_.close();
}

}  // namespace

std::unique_ptr<Bookies> make_bookies(Runtime runtime, metadata::Sessions& sessions, std::string password,
                                      AddressBook address_book, NetworkBook network_book) {
    auto bookies =
        std::make_unique<ListedBookies>(runtime, sessions, password, std::move(address_book), std::move(network_book));
    bookies->start();
    return bookies;
}

}  // namespace millrace::ledger
