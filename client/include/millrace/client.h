// SPDX-License-Identifier: Apache-2.0
//
// The library's entry point. A Client connects to a controller and provides stream managers, writers and readers. It
// runs one thread of its own. Every public class is thread-safe unless it says otherwise. A call that waits has a time
// limit or takes one, and Client::abandon() ends it. In a process that was forked while a client existed, every call
// that needs a server fails with kFailedPrecondition.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "millrace/batch.h"
#include "millrace/bookmark.h"
#include "millrace/byte_stream.h"
#include "millrace/event_reader.h"
#include "millrace/event_writer.h"
#include "millrace/queue.h"
#include "millrace/reader_group.h"
#include "millrace/schemas.h"
#include "millrace/security.h"
#include "millrace/state_synchronizer.h"
#include "millrace/stream_manager.h"
#include "millrace/table.h"
#include "millrace/transaction.h"

// The client's calls pass strings and containers, but no name that a program links shows their layout. So the entry
// points have the layout in their names, and a program with another one fails to link, instead of crashing.
#if defined(_LIBCPP_ABI_VERSION) && _LIBCPP_ABI_VERSION > 1
#define MR_ABI_TAG [[gnu::abi_tag("libcxx_abi_2")]]
#elif defined(_LIBCPP_VERSION)
#define MR_ABI_TAG [[gnu::abi_tag("libcxx")]]
#elif defined(_GLIBCXX_DEBUG) && _GLIBCXX_USE_CXX11_ABI
#define MR_ABI_TAG [[gnu::abi_tag("libstdcxx_debug")]]
#elif defined(_GLIBCXX_DEBUG)
#define MR_ABI_TAG [[gnu::abi_tag("libstdcxx_debug_old_abi")]]
#elif _GLIBCXX_USE_CXX11_ABI
#define MR_ABI_TAG [[gnu::abi_tag("libstdcxx")]]
#else
#define MR_ABI_TAG [[gnu::abi_tag("libstdcxx_old_abi")]]
#endif

namespace millrace {

enum class LogLevel : std::uint8_t { kDebug, kInfo, kWarn, kError };

struct ClientOptions {
    // "HOST:PORT" of a controller, or a comma-separated list of up to 32 controllers of one cluster. The client
    // discovers the cluster's other controllers and fails over between all of them. "tls://" before the list turns TLS
    // on.
    std::string controller = "127.0.0.1:9090";
    // How long the client retries a controller call, or the first connection to a segment store, before it fails with
    // kUnavailable. The error names the addresses and this timeout. 1 ms .. 1 h. A first connection gets 60 s more when
    // the cluster shows that it is moving the segment to another store.
    std::chrono::milliseconds connect_timeout{10'000};
    // How long a writer or reader keeps reconnecting after it loses a working connection. 0 means no limit.
    std::chrono::milliseconds retry_timeout{0};
    TlsOptions tls{};
    ClientCredentials credentials{};
    // Receives the client's log in place of stderr, and also a line for each server that it loses or reaches again. It
    // runs on the client's thread, so it must not block.
    std::function<void(LogLevel, std::string_view line)> log{};
    // Compresses all traffic with the segment stores, which costs CPU time at both ends. A store that cannot do so
    // serves the client all the same.
    bool compress = false;
};

class Client {
public:
    // Checks the options and reads the TLS files (kInvalidArgument); connects only when first used.
    MR_ABI_TAG static Result<std::unique_ptr<Client>> create(ClientOptions options);

    // Ends the writers and transactions that still exist, as their destructors would; later calls on them fail. The
    // other objects that the program owns may outlive the client too, and their calls fail once they need a server.
    virtual ~Client() = default;

    virtual StreamManager& streams() = 0;
    // Errors: kNotFound (no such stream), kSealed (the stream accepts no more events).
    virtual Result<std::unique_ptr<EventWriter>> create_writer(const StreamName& stream,
                                                               WriterOptions options = {}) = 0;
    // Errors: kNotFound (no such stream), kInvalidArgument (the position belongs to another stream),
    // kFailedPrecondition (the stream has lost events, so a position is no longer valid; see Position). After
    // kFailedPrecondition, start at the head to read all remaining events, or at the tail.
    virtual Result<std::unique_ptr<EventReader>> create_reader(const StreamName& stream,
                                                               ReaderOptions options = {}) = 0;

    virtual GroupManager& groups() = 0;

    // Returns one range for each segment that has events between the two positions, oldest segment first. Reading the
    // ranges in this order keeps the events of each key in order.
    // Errors: those of create_reader(), kTruncated (`from` lies before the head), kInvalidArgument (`until` lies before
    // `from`).
    virtual Result<std::vector<BatchRange>> batch_ranges(const StreamName& stream,
                                                         const BatchOptions& options = {}) = 0;
    // The reader returns kEndOfStream at the end of the range. Errors: those of create_reader().
    virtual Result<std::unique_ptr<EventReader>> create_batch_reader(const BatchRange& range) = 0;

    // Errors: kNotFound, kFailedPrecondition (see byte_stream.h), and kSealed for a writer.
    virtual Result<std::unique_ptr<ByteWriter>> create_byte_writer(const StreamName& stream) = 0;
    virtual Result<std::unique_ptr<ByteReader>> create_byte_reader(const StreamName& stream) = 0;

    // Loads the shared state into `state`, which must outlive the synchronizer. If the stream is empty, the first
    // caller's `state` becomes the shared one. kFailedPrecondition: the stream has a scaling or retention policy.
    virtual Result<std::unique_ptr<StateSynchronizer>> create_synchronizer(const StreamName& stream,
                                                                           SharedState& state) = 0;

    virtual TableManager& tables() = 0;

    // Errors: kNotFound (no such stream), kInvalidArgument (the options).
    virtual Result<std::unique_ptr<TransactionalWriter>> create_transactional_writer(
        const StreamName& stream, const TransactionOptions& options = {}) = 0;

    virtual BookmarkManager& bookmarks() = 0;
    Result<std::unique_ptr<Bookmark>> open_bookmark(const BookmarkName& name) { return bookmarks().open(name); }

    // Errors: those of Queue::take().
    virtual Result<std::unique_ptr<Queue>> open_queue(const GroupName& share_group) = 0;

    virtual SchemaRegistry& schemas() = 0;

    // Ends the waits of all threads in this client and its objects, and abandons its writers. Those calls and all later
    // ones fail with kClosed; the fate says whether a change may have taken effect. A wait for a controller ends at
    // once, and one for a segment store within two seconds, or five while it connects. A callback may call this.
    virtual void abandon() = 0;
};

}  // namespace millrace
