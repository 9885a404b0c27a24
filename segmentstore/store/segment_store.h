// SPDX-License-Identifier: Apache-2.0
//
// A segment store hosts containers on event loops, and lets its ports serve them to clients. The logs live in the
// store's own journal, unless the caller supplies them. Thread rule: the executor of the runtime that start() gets,
// which is the main loop.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/feature_level.h"
#include "common/base/result.h"
#include "common/base/tunable.h"
#include "common/cluster/chore_runner.h"
#include "common/model/container_count.h"
#include "common/model/ids.h"
#include "common/model/segment_name.h"
#include "common/runtime/runtime.h"
#include "segmentstore/log/journal/journal.h"
#include "segmentstore/log/logs.h"
#include "segmentstore/state/segment_load.h"
#include "segmentstore/storage/object_storage.h"
#include "segmentstore/store/container_status.h"
#include "segmentstore/store/session_factory.h"
#include "segmentstore/tiering/compression.h"

namespace millrace::keyvalue {
class Engine;
}  // namespace millrace::keyvalue

namespace millrace::limits {
class Limits;
}  // namespace millrace::limits

namespace millrace::loops {
struct OtherLoops;
}  // namespace millrace::loops

namespace millrace::segmentstore {

class ContainerDirectory;
class TokenVerifier;

struct SegmentStoreOptions {
    static constexpr TunableNumber kCacheBytes{.initial = 256 << 20, .min = 8 << 20, .max = 64ull << 30};
    static constexpr TunableNumber kTieringWindowBytes{.initial = 64 << 20, .min = 64 << 10, .max = 1 << 30};
    static constexpr TunableTime kTieringAgeMax{
        .initial = std::chrono::minutes{5}, .min = std::chrono::seconds{1}, .max = std::chrono::hours{24}};
    static constexpr TunableTime kEraseAfter{
        .initial = std::chrono::hours{24}, .min = std::chrono::seconds{4}, .max = std::chrono::days{365}};
    static constexpr TunableNumber kCompactionRate{.initial = 64 << 20, .min = 1 << 20, .max = 16ull << 30};
    static constexpr TunableTime kScrubEvery{.initial = std::chrono::days{30}, .max = std::chrono::days{365}};
    static constexpr TunableNumber kScrubRate{.initial = 1 << 20, .min = 64 << 10, .max = 1 << 30};
    static constexpr TunableTime kCompactionGrace{.initial = std::chrono::minutes{15}, .max = std::chrono::days{7}};
    static constexpr TunableNumber kConnectionsMax{.initial = 10'000, .min = 1, .max = 1'000'000};
    static constexpr TunableNumber kAdmittedBytesMax{.initial = 64 << 20, .min = 32 << 20, .max = 16ull << 30};
    static constexpr TunableNumber kReceivedBytesMax{.initial = 512 << 20, .min = 64 << 20, .max = 64ull << 30};
    static constexpr TunableNumber kUnsentBytesMax{.initial = 256 << 20, .min = 16 << 20, .max = 64ull << 30};
    static constexpr TunableNumber kSendQueueBytes{.initial = 4 << 20, .min = 64 << 10, .max = 256 << 20};
    static constexpr TunableTime kFirstFrameLimit{
        .initial = std::chrono::seconds{60}, .min = std::chrono::seconds{1}, .max = std::chrono::hours{1}};
    static constexpr TunableTime kIncompleteLimit{
        .initial = std::chrono::seconds{60}, .min = std::chrono::seconds{1}, .max = std::chrono::hours{1}};
    static constexpr TunableTime kStallLimit{
        .initial = std::chrono::seconds{60}, .min = std::chrono::seconds{1}, .max = std::chrono::hours{1}};

    std::string data_directory;  // exists and is locked by the caller; the journal lies in <dir>/journal
    std::vector<Port> ports;     // at least one
    std::uint32_t containers = kContainerCount.initial;  // fixed when the directory is formatted
    // The cache for appended data, shared by all containers.
    std::size_t cache_bytes = kCacheBytes.initial;
    // The store sets the journal's directory, id, reserve and callbacks itself. It throttles writers when untiered
    // data takes three quarters of journal.total_bytes_max.
    log::JournalOptions journal{};

    // The location of long-term storage; defaults to <data_directory>/storage. It is formatted together with the data
    // directory.
    std::string storage_directory;
    // A container moves its data from its log to long-term storage when the untiered data reaches this size or this
    // age. A small journal.total_bytes_max lowers the size.
    std::uint64_t tiering_window_bytes = kTieringWindowBytes.initial;
    std::chrono::nanoseconds tiering_age_max = kTieringAgeMax.initial;
    tiering::Compression compression = tiering::Compression::kOn;
    bool compresses_log = false;
    // The feature level, for the containers and the ports. Any thread that runs containers.
    FeatureLevel level = all_features;
    std::uint64_t compaction_rate = kCompactionRate.initial;  // in bytes per second, for each loop
    std::chrono::nanoseconds compaction_grace = kCompactionGrace.initial;
    std::chrono::nanoseconds scrub_every = kScrubEvery.initial;
    std::uint64_t scrub_rate = kScrubRate.initial;  // in bytes per second, for each container
    // Deleted data leaves all files within this time. It passes through up to three parts in turn: the tables, the log
    // and a bookie. So each of them gets a quarter of the time, and long-term storage, which follows the tables, half.
    std::chrono::nanoseconds erase_after = kEraseAfter.initial;
    std::chrono::nanoseconds erase_every() const { return erase_after / 4; }

    std::size_t connections_max = kConnectionsMax.initial;
    // The limit on admitted but uncommitted bytes, across all containers.
    std::size_t admitted_bytes_max = kAdmittedBytesMax.initial;
    // Memory for received bytes; see transport::ConnectionResources. Admitted bytes count as well, until they are
    // copied or committed. The default is enough for fifteen of the largest frames, and as much again for ordinary
    // buffers. The minimum leaves room for one such frame.
    std::size_t received_bytes_max = kReceivedBytesMax.initial;
    // Limits the unsent bytes of all connections together. Above the limit, reads wait, and the store closes
    // connections whose peers read too slowly.
    std::size_t unsent_bytes_max = kUnsentBytesMax.initial;
    // The store stops reading from a connection that has more unsent bytes than this.
    std::size_t send_queue_bytes = kSendQueueBytes.initial;
    // Closes a connection that sends no first frame within this time. Clients send Hello as soon as they connect.
    std::chrono::nanoseconds first_frame_limit = kFirstFrameLimit.initial;
    // Closes a connection that leaves a frame or an append block incomplete for this long. Clients send each in one go,
    // or end a block within milliseconds.
    std::chrono::nanoseconds incomplete_limit = kIncompleteLimit.initial;
    // Closes a connection whose peer reads none of its pending bytes for this long. Progress counts in whole writes of
    // up to 256 KiB, so a peer must read 5 KB/s.
    std::chrono::nanoseconds stall_limit = kStallLimit.initial;

    // Called on the main loop when a container has opened or closed. It must not call the store.
    std::function<void()> container_changed = nullptr;
    // If this is false, the store redirects no writers until learn_containers().
    bool knows_its_containers = true;
    // While this returns true, appends wait, so that tiering gets the room that is left in the caller's logs. Any
    // thread that runs containers.
    std::function<bool()> logs_lack_room = nullptr;
    // The data directory comes from a backup, so each container leaves a gap in the offsets of its topics.
    bool is_restored = false;
    // Runs when the containers of the store's own journal have opened, and before any client can append. The length of
    // a segment is empty if it is missing, or its container is halted. An error ends the start.
    using LengthOf = std::function<Task<std::optional<std::int64_t>>(std::string segment)>;
    std::function<Task<Result<void>>(LengthOf)> before_listening = nullptr;
    // Lets a simulation see the entries of each log: the container uses the result in the place of its log.
    std::function<log::DurableLog&(ContainerId, log::DurableLog&)> watch_log = nullptr;

    // Asks whether these missing segments belong to open transactions of the stream, so that the store may create them.
    // The store calls it on the main loop. If null, only controllers create the segments of transactions.
    std::function<Task<Result<std::vector<bool>>>(StreamName, std::vector<std::string>)> ask_coordinator = nullptr;

    // Keeps the rows of table segments in <data_directory>/tables. If null, the store rejects table requests as
    // unsupported.
    std::shared_ptr<keyvalue::Engine> table_engine = nullptr;
    // Memory for recently used rows, for all containers together.
    std::size_t table_hot_bytes = 32ull * 1024 * 1024;

    // Checks the delegation token of every request; see principal.h. If null, the store serves everybody.
    std::shared_ptr<const TokenVerifier> tokens = nullptr;
    // Whether the peer has shown a node's certificate. If this is set, only such a peer may use a node's token. The
    // store calls it after the first frame has arrived, so a TLS handshake has ended by then. Any thread.
    std::function<bool(const ByteStream&)> is_node = nullptr;
    // The limits of scopes; they must outlive the store. If null, scopes have no limits.
    limits::Limits* limits = nullptr;

    // The loops beside the main one; they must outlive the store. The store spreads its connections and its containers
    // over all loops. The logs and the storage stay on the main loop. If null, the main loop does everything.
    const loops::OtherLoops* loops = nullptr;
    // The store refuses a peer whose Hello asks for another name.
    std::string name = "a standalone server";
};

class SegmentStore {
public:
    // Completes when every container serves or is halted, see halted(). Errors: those of Journal::open and
    // Network::listen, and the first corruption error if no container can serve.
    static Task<Result<std::unique_ptr<SegmentStore>>> start(Runtime runtime, SegmentStoreOptions options);
    // Starts on logs and a storage that the caller has opened, as a cluster node does. Ignores the options for the
    // storage directory and the journal. Completes as soon as the ports are open; no container opens until serve() asks
    // for it. Errors: those of Network::listen.
    static Task<Result<std::unique_ptr<SegmentStore>>> start(Runtime runtime, SegmentStoreOptions options,
                                                             std::unique_ptr<log::Logs> logs,
                                                             std::unique_ptr<storage::ObjectStorage> storage);

    virtual ~SegmentStore() = default;

    // The address of an entry of SegmentStoreOptions::ports.
    virtual Endpoint local_of(std::size_t port) const = 0;
    Endpoint local() const { return local_of(0); }
    // Stops accepting connections, commits the admitted operations, and closes the store.
    virtual Task<void> close() = 0;

    // Sets whether a container should serve here. It opens or closes in the background, while connections stay open. If
    // damage has halted the container, this retries it once.
    virtual void serve(ContainerId container, bool here) = 0;
    // Says that the calls of serve() so far have named all containers that should serve here.
    virtual void learn_containers() = 0;
    // Moves the container's data to long-term storage soon, so that its log can be truncated.
    virtual void shorten_log(ContainerId container) = 0;
    // Starts the store's part of a chore, in place of an earlier one of the same kind. The step must not outlive the
    // store.
    virtual cluster::ChoreStep begin_chore(cluster::Chore chore) = 0;
    // A container closes, and is no longer wanted, when another process takes its log over.
    // For a container on another loop, `wanted` follows serve() at once, and the rest lags by up to a second.
    virtual ContainerStatus status(ContainerId container) const = 0;
    // Empty if the container does not serve here. The answer reflects all earlier calls of the store.
    virtual Task<std::optional<ContainerProgress>> progress(ContainerId container) = 0;
    // The containers that serve here. REQUIRES: the main loop runs all of them.
    virtual ContainerDirectory& directory() = 0;
    // While a container is paused, sessions hold its new requests.
    virtual void set_paused(ContainerId container, bool paused) = 0;
    // Closes a container that another store serves now, and tells its clients to ask for the new address.
    virtual void redirect(ContainerId container) = 0;
    // Ends every connection, so that clients ask a controller for the address again.
    virtual void disconnect_clients() = 0;
    // Visits the segments that have changed since the last call; with `roll_call`, also the idle ones that can scale.
    // Returns the containers that have served here for all of that time.
    // `visit` runs on the loop of each container, but never twice at once.
    virtual Task<std::vector<ContainerId>> take_load(bool roll_call, container::LoadVisitor visit) = 0;

    // For containers on other loops than the main one, the methods below lag by up to a second.
    // kShort: appends wait, because the journal has had no room for some seconds or too few servers of the logs answer;
    // journal_trouble() says why. kFull: the store refuses appends.
    enum class Health : std::uint8_t { kServing, kShort, kFull, kFailed };
    virtual Health health() const = 0;
    // Describes why tiering is stalled; empty if it works. Appends continue until the journal is full, then wait.
    virtual std::string storage_trouble() const = 0;
    // Describes why compaction, and with it erasure, is held up; empty if it works.
    virtual std::string compaction_trouble() const = 0;
    // Names objects that long-term storage refuses to read, with its reason; empty if none is known.
    virtual std::string refusals() const = 0;
    // Describes why the scrub of a container has stalled; empty if all advance.
    virtual std::string scrub_stall() const = 0;
    // Counts the objects in long-term storage that the containers do not know, in a sentence; empty if there are none.
    virtual std::string unknown_objects() const = 0;
    // Describes why the journal cannot add a file, or why the logs are blocked; empty if healthy. With the store's own
    // journal, appends continue while the existing files have space.
    virtual std::string journal_trouble() const = 0;
    // See Journal::stall(). Empty if the store has no journal of its own.
    virtual std::string journal_stall() const = 0;
    // Describes the containers that are down because of damage or a failure to open, naming the file and offset, the
    // object or the ledger. Empty if there are none. The store answers requests for their segments with WrongHost, so
    // clients wait and retry. It leaves the damaged files unchanged. Also names the objects that a serving container
    // has lost.
    virtual std::string halted() const = 0;
    // Completes when a write or sync of the store's own journal has failed: the process must stop with exit code 74 and
    // restart.
    virtual Task<Error> failed() = 0;
};

}  // namespace millrace::segmentstore
