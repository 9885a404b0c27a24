// SPDX-License-Identifier: Apache-2.0
//
// A change is a transaction over the log's record and its ledgers' nodes. If its answer is lost, we send an empty write
// as a barrier, in the same session or the next. No earlier request can take effect after that. We then read the
// record: its nonce shows whether the change happened.
#include "segmentstore/log/ledger/log_records.h"

#include <algorithm>
#include <chrono>
#include <list>
#include <utility>

#include "common/runtime/backoff.h"
#include "common/runtime/permits.h"
#include "common/runtime/signal.h"
#include "proto/records/cluster.pb.h"
#include "segmentstore/log/bookie_protocol/ledger_metadata.h"
#include "segmentstore/log/bookie_protocol/ledger_paths.h"
#include "segmentstore/log/ledger/log_record_change.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/log/ledger/log_record_path.h"

namespace millrace::ledger {

namespace {

using metadata::Freshness;
using metadata::MetadataStore;
using metadata::Version;

// A node that the metadata store can always check.
constexpr std::string_view kRoot = "/";
constexpr std::string_view kNextLedger = "/cluster/next-ledger";
constexpr std::string_view kBookKeeper = "/bookkeeper";
// Ledger ids are taken from ZooKeeper in blocks.
constexpr std::uint64_t kIdsTogether = 100;

// How long to wait for a new session after one expires.
constexpr std::chrono::seconds kNewSessionWaitMax{5};

// For ids as large as ours, all supported layouts give the same path.
std::string node_path(LedgerId ledger) {
    return std::string{kBookKeeper} + bookkeeper::ledger_path(bookkeeper::Layout::kHierarchical, ledger);
}

Error closed() { return {ErrorCode::kClosed, "the log's record was closed", Fate::kUnknown}; }

// State shared by all logs of the process. Calls that close() abandoned may keep it alive after everything else.
struct Shared {
    Runtime runtime;
    metadata::Sessions& sessions;
    const LogRecordsOptions options;
    // Ids of ledgers that only this process may use, counted from options.first_ledger.
    std::uint64_t next_id = 0;
    std::uint64_t end_id = 0;
    // Hundreds of logs that open together must not all race for the counter.
    Permits taking_ids{1};
};

// The record of one log. It runs one call at a time.
class LogNode : public std::enable_shared_from_this<LogNode> {
public:
    LogNode(std::shared_ptr<Shared> shared, ContainerId log)
        : shared_{std::move(shared)}, log_{log}, path_{record_path(log)} {}

    using Call = UniqueFunction<Task<Result<void>>(LogNode&)>;
    // Ends when the call does, or at close().
    Task<Result<void>> run(Call call);
    void close();

    const LogRecord& record() const { return stored_.record; }

    // ---- Calls, for run() ----

    Task<Result<void>> claim(std::vector<BookieId> members, std::uint32_t ack_quorum);
    Task<Result<void>> prepare(std::vector<BookieId> members, std::uint32_t ack_quorum);
    Task<Result<void>> change(LogChange change);
    Task<Result<void>> confirm();

    const StoredRecord& stored() const { return stored_; }

private:
    using Session = std::shared_ptr<MetadataStore>;
    struct Found {
        StoredRecord stored;
        std::optional<Version> version;  // none: there is no node
    };

    // kClosed, kUnavailable. `sessions` is used in no other place, and not once the record is closed.
    Task<Result<Session>> session();
    Task<void> pause();
    Task<Result<Found>> read(Session session) const;
    Task<Result<void>> commit(LogChange change);
    std::vector<metadata::Operation> operations(const LogChange& change, std::string value) const;
    std::string node_value(const NodeChange& node) const;
    Task<Result<bool>> took_effect(std::uint64_t op_nonce);
    Task<Result<void>> reread_record(LogChange& change);
    static Task<Result<bool>> accept_end(Session session, std::string path, NodeChange& node);
    Task<Result<void>> make_parents(Session session, std::string path);
    Task<Result<LedgerId>> new_ledger();
    Error taken_over(const LogRecord& record) const;

    const std::shared_ptr<Shared> shared_;
    const ContainerId log_;
    const std::string path_;
    StoredRecord stored_;
    std::optional<Version> version_;  // the version of stored_; empty if the node does not exist
    bool closed_ = false;
    Signal stop_;
    std::shared_ptr<OneShot<Result<void>>> running_;
    Backoff backoff_{std::chrono::milliseconds{1}, std::chrono::milliseconds{250}};
};

Task<Result<void>> LogNode::run(Call call) {
    if (closed_) co_return closed();
    MR_CHECK(!running_);
    running_ = std::make_shared<OneShot<Result<void>>>();
    spawn(shared_->runtime.executor,
          [self = shared_from_this(), done = running_, call = std::move(call)]() mutable -> Task<void> {
              Result<void> result = co_await call(*self);
              done->set(std::move(result));
          });
    Result<void> result = co_await running_->wait();
    running_.reset();
    co_return result;
}

void LogNode::close() {
    closed_ = true;
    stop_.notify_all();
    if (running_) running_->set(closed());
}

Task<Result<LogNode::Session>> LogNode::session() {
    if (closed_) co_return closed();
    Session session = shared_->sessions.current();
    if (session->state() != metadata::SessionState::kExpired) co_return session;
    session = co_await shared_->sessions.after(session, Deadline::after(shared_->runtime.clock, kNewSessionWaitMax));
    if (closed_) co_return closed();
    if (session) co_return session;
    co_return Error{ErrorCode::kUnavailable, shared_->sessions.trouble()};
}

Task<void> LogNode::pause() {
    co_await stop_.wait_until(shared_->runtime.clock, shared_->runtime.clock.now() + backoff_.next());
}

// ---- Changes ----

Task<Result<void>> LogNode::claim(std::vector<BookieId> members, std::uint32_t ack_quorum) {
    std::optional<OwnerEpoch> before;
    for (;;) {
        MR_CO_TRY(const Session session, co_await this->session());
        MR_CO_TRY(Found found, co_await read(session));
        // Retry after a change by the current owner, but yield to a competing takeover.
        if (before && *before != found.stored.record.epoch) co_return taken_over(found.stored.record);
        before = found.stored.record.epoch;
        stored_ = std::move(found.stored);
        version_ = found.version;
        MR_CO_TRY(const LedgerId ledger, co_await new_ledger());
        Result<void> done =
            co_await commit(ledger::claim(stored_, shared_->options.owner, ledger, members, ack_quorum));
        const bool again =
            !done && (done.error().is(ErrorCode::kVersionMismatch) || done.error().is(ErrorCode::kAlreadyExists));
        if (!again) co_return done;
        co_await pause();
    }
}

Task<Result<void>> LogNode::prepare(std::vector<BookieId> members, std::uint32_t ack_quorum) {
    for (;;) {
        MR_CO_TRY(const LedgerId ledger, co_await new_ledger());
        Result<void> done = co_await change(ledger::prepare(stored_, ledger, members, ack_quorum));
        if (done || !done.error().is(ErrorCode::kAlreadyExists)) co_return done;
    }
}

Task<Result<void>> LogNode::change(LogChange change) {
    Result<void> done = co_await commit(std::move(change));
    // A version mismatch means a takeover, because only a successor changes an owner's record.
    const bool replaced = !done && done.error().is(ErrorCode::kVersionMismatch);
    if (replaced) co_return Error{ErrorCode::kFenced, done.error().detail()};
    co_return done;
}

Error LogNode::taken_over(const LogRecord& record) const {
    return {ErrorCode::kFenced, "log " + to_string(log_) + " was taken over by " +
                                    (record.owner.empty() ? "another process" : record.owner) + ", in epoch " +
                                    to_string(record.epoch)};
}

// kVersionMismatch: the record has changed. kAlreadyExists: the new ledger's id is in use.
Task<Result<void>> LogNode::commit(LogChange change) {
    std::uint64_t& nonce = change.next.op_nonce;
    while (nonce == 0 || nonce == stored_.op_nonce) nonce = shared_->runtime.random.next();
    const std::string value = encode_record(log_, change.next);
    for (;;) {
        MR_CO_TRY(const Session session, co_await this->session());
        const Result<metadata::ChangeId> written = co_await session->multi(operations(change, value));
        bool applied = written.ok();
        if (!written && written.error().fate() == Fate::kUnknown) {
            MR_CO_TRY(applied, co_await took_effect(nonce));
        } else if (!written) {
            switch (written.error().code()) {
                case ErrorCode::kVersionMismatch:
                case ErrorCode::kNotFound:
                case ErrorCode::kAlreadyExists: {
                    MR_CO_TRY_VOID(co_await reread_record(change));
                    break;
                }
                case ErrorCode::kClosed:
                    break;  // retry in the next session
                default:
                    co_return written.error();
            }
        }
        if (closed_) co_return closed();
        if (applied) {
            stored_ = std::move(change.next);
            version_ = version_ ? next(*version_) : Version{0};
            backoff_.reset();
            co_return ok();
        }
        co_await pause();
    }
}

std::vector<metadata::Operation> LogNode::operations(const LogChange& change, std::string value) const {
    std::vector<metadata::Operation> operations;
    if (version_) {
        operations.emplace_back(metadata::Set{path_, std::move(value), *version_});
    } else {
        operations.emplace_back(metadata::Create{path_, std::move(value)});
    }
    for (const NodeChange& node : change.nodes) {
        std::string path = node_path(node.ledger.id);
        switch (node.kind) {
            case NodeChange::Kind::kCreate:
                operations.emplace_back(metadata::Create{std::move(path), node_value(node)});
                break;
            case NodeChange::Kind::kClose:
                operations.emplace_back(metadata::Set{std::move(path), node_value(node), node.version});
                break;
            case NodeChange::Kind::kKeep:
                operations.emplace_back(metadata::Check{std::move(path), node.version});
                break;
            case NodeChange::Kind::kRemove:
                operations.emplace_back(metadata::Remove{std::move(path)});
                break;
        }
    }
    return operations;
}

std::string LogNode::node_value(const NodeChange& node) const {
    const auto members = static_cast<std::uint32_t>(node.ledger.members.size());
    bookkeeper::LedgerMetadata value;
    value.write_quorum = value.ensemble_size = members;
    value.ack_quorum = node.ledger.ack_quorum;
    value.ensembles.push_back({EntryId{0}, node.ledger.members});
    value.password = shared_->options.password;
    value.custom = {{"application", "millrace"},
                    {"cluster", shared_->options.cluster},
                    {"log", to_string(log_)},
                    {"epoch", to_string(node.ledger.epoch)}};
    if (node.kind == NodeChange::Kind::kClose) {
        value.state = bookkeeper::LedgerState::kClosed;
        value.last = node.last;
        value.length = node.ledger_bytes;
    }
    return bookkeeper::encode_metadata(value);
}

Task<Result<void>> LogNode::confirm() {
    MR_CO_TRY(const Session session, co_await this->session());
    std::vector<metadata::Operation> check;
    check.emplace_back(metadata::Check{path_, *version_});
    const Result<metadata::ChangeId> checked = co_await session->multi(std::move(check));
    if (checked) co_return ok();
    const bool replaced = checked.error().is(ErrorCode::kVersionMismatch) || checked.error().is(ErrorCode::kNotFound);
    if (!replaced) co_return Error{ErrorCode::kUnavailable, checked.error().detail()};
    MR_CO_TRY(const Found found, co_await read(session));
    co_return taken_over(found.stored.record);
}

// ---- Finding the outcome of a change ----

Task<Result<void>> write_nothing(MetadataStore& session) {
    std::vector<metadata::Operation> check;
    check.emplace_back(metadata::Check{std::string{kRoot}});
    const Result<metadata::ChangeId> written = co_await session.multi(std::move(check));
    if (written) co_return ok();
    co_return Error{ErrorCode::kUnavailable, written.error().detail()};
}

// Waits until the outcome is final. kVersionMismatch: another process has changed the record, which hides the outcome.
Task<Result<bool>> LogNode::took_effect(std::uint64_t op_nonce) {
    for (;;) {
        const Result<Session> session = co_await this->session();
        if (closed_) co_return closed();
        if (session) {
            const Result<void> behind = co_await write_nothing(**session);
            const Result<Found> found = co_await read(*session);
            if (behind && found) {
                if (found->stored.op_nonce == op_nonce) co_return true;
                // Another process has changed the record, possibly after our change.
                if (found->version != version_)
                    co_return Error{ErrorCode::kVersionMismatch, taken_over(found->stored.record).detail()};
                co_return false;
            }
            if (behind && !found.error().is(ErrorCode::kUnavailable)) co_return found.error();
        }
        co_await pause();
    }
}

// Finds out why the ensemble refused a change. Success: the change can be tried again, perhaps with less to do.
Task<Result<void>> LogNode::reread_record(LogChange& change) {
    MR_CO_TRY(const Session session, co_await this->session());
    // The barrier prevents stale reads from a lagging server.
    MR_CO_TRY_VOID(co_await write_nothing(*session));
    MR_CO_TRY(const Found found, co_await read(session));
    if (found.version != version_) {
        co_return Error{ErrorCode::kVersionMismatch, taken_over(found.stored.record).detail()};
    }
    if (!version_) MR_CO_TRY_VOID(co_await make_parents(session, path_));
    for (std::size_t i = 0; i < change.nodes.size();) {
        NodeChange& node = change.nodes[i];
        const std::string path = node_path(node.ledger.id);
        const Result<std::optional<metadata::Stat>> found = co_await session->stat(path, {Freshness::kLatest, {}});
        if (!found) co_return Error{ErrorCode::kUnavailable, found.error().detail()};
        if (node.kind == NodeChange::Kind::kCreate) {
            if (*found) co_return Error{ErrorCode::kAlreadyExists, "ledger " + to_string(node.ledger.id) + " exists"};
            MR_CO_TRY_VOID(co_await make_parents(session, path));
        } else if (node.kind == NodeChange::Kind::kRemove) {
            if (!*found) {
                change.nodes.erase(change.nodes.begin() + static_cast<std::ptrdiff_t>(i));
                continue;
            }
        } else if (!*found || (*found)->version != node.version) {
            MR_CO_TRY(const bool accepted, co_await accept_end(session, path, node));
            if (!accepted)
                co_return Error{ErrorCode::kFailedPrecondition,
                                "another program " + std::string{*found ? "changed" : "deleted"} + " ledger " +
                                    to_string(node.ledger.id) + " of log " + to_string(log_) +
                                    ". Millrace needs BookKeeper's auto-recovery to be off"};
        }
        ++i;
    }
    co_return ok();
}

// BookKeeper's recovery closes ledgers as well. The log can continue if the node keeps at least the entries that the
// record needs, because the record decides where the ledger ends.
Task<Result<bool>> LogNode::accept_end(Session session, std::string path, NodeChange& node) {
    if (node.kind != NodeChange::Kind::kClose) co_return false;
    const Result<metadata::Node> found = co_await session->get(path, {Freshness::kLatest, {}});
    if (!found && found.error().is(ErrorCode::kNotFound)) co_return false;
    if (!found) co_return Error{ErrorCode::kUnavailable, found.error().detail()};
    const auto value = bookkeeper::decode_metadata(found->value);
    if (!value) co_return false;
    const bool is_closed = value->state == bookkeeper::LedgerState::kClosed;
    if (is_closed && value->last < node.last) co_return false;
    if (is_closed) node.kind = NodeChange::Kind::kKeep;
    node.version = found->stat.version;
    co_return true;
}

Task<Result<void>> LogNode::make_parents(Session session, std::string path) {
    for (std::size_t end = path.find('/', 1); end != std::string::npos; end = path.find('/', end + 1)) {
        const Result<metadata::ChangeId> made = co_await session->create(path.substr(0, end), "");
        if (made || made.error().is(ErrorCode::kAlreadyExists)) continue;
        co_return Error{ErrorCode::kUnavailable, made.error().detail()};
    }
    co_return ok();
}

Task<Result<LogNode::Found>> LogNode::read(Session session) const {
    const Result<metadata::Node> node = co_await session->get(path_, {Freshness::kLatest, {}});
    if (!node && node.error().is(ErrorCode::kNotFound)) co_return Found{};
    if (!node) co_return Error{ErrorCode::kUnavailable, node.error().detail()};
    MR_CO_TRY(StoredRecord stored, decode_record(log_, node->value));
    co_return Found{std::move(stored), node->stat.version};
}

// Returns an id above all that the log has used.
Task<Result<LedgerId>> LogNode::new_ledger() {
    Shared& shared = *shared_;
    const std::int64_t first = shared.options.first_ledger.number();
    const std::int64_t highest = stored_.highest.number();
    const std::uint64_t lowest = highest < first ? 0 : static_cast<std::uint64_t>(highest - first) + 1;
    const auto has_id = [&] { return shared.next_id < shared.end_id && shared.next_id >= lowest; };
    for (;;) {
        if (closed_) co_return closed();
        if (has_id()) co_return LedgerId{first + static_cast<std::int64_t>(shared.next_id++)};
        MR_CO_TRY(const Session session, co_await this->session());
        const Permits::Permit alone = co_await shared.taking_ids.take();
        if (closed_ || has_id()) continue;
        const std::string path{kNextLedger};
        const Result<metadata::Node> node = co_await session->get(path, {Freshness::kLatest, {}});
        if (!node && !node.error().is(ErrorCode::kNotFound)) {
            co_return Error{ErrorCode::kUnavailable, node.error().detail()};
        }
        records::Counter counter;
        if (node && !counter.ParseFromString(node->value)) {
            co_return Error{ErrorCode::kCorrupt, path + " in ZooKeeper is not a valid counter"};
        }
        const std::uint64_t begin = std::max<std::uint64_t>(counter.next(), lowest);
        counter.set_version(1);
        counter.set_next(begin + kIdsTogether);
        Result<metadata::ChangeId> taken;
        if (node)
            taken = co_await session->set(path, counter.SerializeAsString(), node->stat.version);
        else
            taken = co_await session->create(path, counter.SerializeAsString());
        // If the answer was lost, these ids are given up.
        if (taken) {
            shared.next_id = begin;
            shared.end_id = begin + kIdsTogether;
        } else {
            co_await pause();
        }
    }
}

// ---- The interfaces ----

class OwnedLogNode final : public OwnedRecord {
public:
    explicit OwnedLogNode(std::shared_ptr<LogNode> node) : node_{std::move(node)} {}
    ~OwnedLogNode() override { node_->close(); }

    const LogRecord& record() const override { return node_->record(); }

    Task<Result<void>> prepare(std::vector<BookieId> members, std::uint32_t ack_quorum) override {
        return node_->run(
            [members = std::move(members), ack_quorum](LogNode& node) { return node.prepare(members, ack_quorum); });
    }
    Task<Result<void>> switch_to_prepared(EntryId last, std::uint64_t ledger_bytes, log::Index first) override {
        return change(ledger::switch_to_prepared(node_->stored(), last, ledger_bytes, first));
    }
    Task<Result<void>> truncate(log::Index first_needed, Bytes anchor) override {
        return change(ledger::truncate(node_->stored(), first_needed, std::move(anchor)));
    }
    Task<Result<void>> note_lost_tail() override {
        LogChange noted{node_->stored(), {}};
        noted.next.record.lost_tail = true;
        return change(std::move(noted));
    }
    Task<Result<void>> finish(EntryId last, std::uint64_t ledger_bytes, log::Index next) override {
        return change(ledger::finish(node_->stored(), last, ledger_bytes, next));
    }
    Task<Result<void>> confirm() override {
        return node_->run([](LogNode& node) { return node.confirm(); });
    }
    void close() override { node_->close(); }

private:
    Task<Result<void>> change(LogChange change) {
        return node_->run([change = std::move(change)](LogNode& node) { return node.change(change); });
    }

    const std::shared_ptr<LogNode> node_;
};

class MetadataLogRecords final : public LogRecords {
public:
    explicit MetadataLogRecords(std::shared_ptr<Shared> shared) : shared_{std::move(shared)} {}

    Task<Result<std::unique_ptr<OwnedRecord>>> claim(ContainerId log, std::vector<BookieId> members,
                                                     std::uint32_t ack_quorum) override {
        if (closed_) co_return closed();
        const auto node = std::make_shared<LogNode>(shared_, log);
        const auto claim = claims_.insert(claims_.end(), node);
        Result<void> done = co_await node->run(
            [members = std::move(members), ack_quorum](LogNode& node) { return node.claim(members, ack_quorum); });
        claims_.erase(claim);
        if (!done) co_return std::move(done).error();
        co_return std::make_unique<OwnedLogNode>(node);
    }
    std::string trouble() const override { return shared_->sessions.trouble(); }
    void close() override {
        closed_ = true;
        for (const std::shared_ptr<LogNode>& claim : claims_) claim->close();
    }

private:
    const std::shared_ptr<Shared> shared_;
    bool closed_ = false;
    std::list<std::shared_ptr<LogNode>> claims_;
};

}  // namespace

Task<Result<LogRecord>> read_log_record(std::shared_ptr<MetadataStore> session, ContainerId log,
                                        metadata::ReadOptions options) {
    MR_CO_TRY(const metadata::Node node, co_await session->get(record_path(log), std::move(options)));
    MR_CO_TRY(StoredRecord stored, decode_record(log, node.value));
    co_return std::move(stored.record);
}

std::unique_ptr<LogRecords> make_log_records(Runtime runtime, metadata::Sessions& sessions, LogRecordsOptions options) {
    return std::make_unique<MetadataLogRecords>(std::make_shared<Shared>(runtime, sessions, std::move(options)));
}

}  // namespace millrace::ledger
