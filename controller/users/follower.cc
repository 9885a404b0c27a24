// SPDX-License-Identifier: Apache-2.0
#include "controller/users/follower.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "common/runtime/at_once.h"
#include "controller/users/suspension.h"

namespace millrace::controller::users {
namespace {

constexpr const char* kReportsPath = "/cluster/users";
constexpr std::chrono::milliseconds kFollowTick{500};
constexpr std::chrono::seconds kCompareFilesEvery{10};
// Nodes that share a file reload it at different moments.
constexpr std::chrono::seconds kFilesSettle{3};

Stored::Bucket opened_bucket(const auth::SealKeys& keys, const std::string& path, const metadata::Node& node) {
    Stored::Bucket bucket;
    bucket.stat = node.stat;
    const Result<std::string> text = keys.open(path, node.value);
    Result<auth::Users> users = text ? auth::Users::parse(*text) : text.error();
    if (users) {
        bucket.users = std::make_shared<const auth::Users>(std::move(*users));
        bucket.has_old_seal = !keys.is_current(node.value);
    } else {
        bucket.damage = "the stored users in " + path + " cannot be read: " + users.error().detail() +
                        ". Give every server the users.key that they were stored with, or give them up with "
                        "'millrace user resume --discard'";
    }
    return bucket;
}

}  // namespace

std::string Stored::damage() const {
    for (const Bucket& bucket : buckets)
        if (!bucket.damage.empty()) return bucket.damage;
    return "";
}

std::string bucket_path(std::size_t bucket) { return std::string{store::kUsers} + "/" + hex_digits(bucket, 2); }

Task<Result<std::map<std::string, NodeReport>>> read_reports(metadata::MetadataStore& session) {
    std::map<std::string, NodeReport> reports;
    const auto read_one = [&](std::string node) -> Task<Result<void>> {
        const Result<metadata::Node> found = co_await session.get(kReportsPath + ("/" + node));
        if (!found) co_return found.error().is(ErrorCode::kNotFound) ? ok() : found.error();
        std::string_view text = found->value;
        NodeReport& report = reports[node];
        if (take_until(text, ' ') != "1") co_return ok();
        report.obeys = parse_number<std::uint64_t>(take_until(text, ' ')).value_or(0);
        report.file_digest = take_until(text, ' ');
        report.key_ids = take_until(text, ' ');
        co_return ok();
    };
    MR_CO_TRY(auto nodes, co_await session.children(kReportsPath, {metadata::Freshness::kLatest}));
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(nodes), std::cref(read_one)));
    co_return reports;
}

Follower::Follower(Runtime runtime, auth::Directory& directory) : runtime_{runtime}, directory_{directory} {
    directory_.set_stored({}, "the server has not loaded the stored users yet");
    directory_.on_change([this] {
        is_due_ = true;
        changed().notify_all();
    });
}

void Follower::start(Session session, std::uint32_t node) {
    session_ = std::move(session);
    if (node != 0) node_ = std::to_string(node);
    gate_.spawn(runtime_.executor, [this] { return follow(); });
}

Task<void> Follower::close() {
    directory_.on_change({});
    gate_.shut();
    changed().notify_all();
    co_await gate_.close();
}

Task<void> Follower::follow() {
    const auto must_load = [this] { return is_due_ || watch_->set_in != session_()->session(); };
    while (!gate_.closed()) {
        bool has_failed = false;
        if (must_load()) has_failed = !co_await load();
        if (!node_.empty() && runtime_.clock.now() >= compare_at_) co_await compare_files();
        if (gate_.closed() || (must_load() && !has_failed)) continue;
        co_await changed().wait_until(runtime_.clock, runtime_.clock.now() + kFollowTick);
    }
}

// The report exists before the read. So a change either precedes the read, or waits for this node.
Task<Result<void>> Follower::load() {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const Permits::Permit turn = co_await turn_.take();
    const std::shared_ptr<metadata::MetadataStore> session = session_();
    is_due_ = false;
    Result<void> done = ok();
    if (published_in_ != session->session()) done = co_await publish(*session, 0);
    if (done) done = co_await read(*session);
    const bool obeys = stored_.stat && stored_.damage().empty();
    if (done) done = co_await publish(*session, obeys ? stored_.stat->changed.number() : 0);
    if (!done) is_due_ = true;
    co_return done;
}

Task<Result<void>> Follower::read(metadata::MetadataStore& session) {
    const std::string path{store::kUsers};
    const metadata::SessionId id = session.session();
    metadata::ReadOptions options{metadata::Freshness::kLatest};
    const bool sets_watch = std::exchange(watch_->set_in, id) != id;
    if (sets_watch) {
        options.watcher = [watch = watch_, id](const metadata::WatchEvent&) {
            if (watch->set_in == id) watch->set_in.reset();
            watch->changed.notify_all();
        };
    }
    const Result<std::optional<metadata::Stat>> stat = co_await session.stat(path, std::move(options));
    if (!stat && sets_watch) watch_->set_in.reset();
    if (!stat) co_return stat.error();

    const auth::SealKeys keys = directory_.keys();
    Stored next;
    const auto read_bucket = [&](std::size_t index) -> Task<Result<void>> {
        MR_CO_TRY(const std::optional<metadata::Stat> now, co_await session.stat(bucket_path(index)));
        if (now == stored_.buckets[index].stat && keys == keys_) {
            next.buckets[index] = stored_.buckets[index];
        } else if (now) {
            MR_CO_TRY(const metadata::Node node, co_await session.get(bucket_path(index)));
            next.buckets[index] = opened_bucket(keys, bucket_path(index), node);
        }
        co_return ok();
    };
    if (*stat == stored_.stat && keys == keys_) {
        next = stored_;
    } else if (*stat) {
        MR_CO_TRY(const metadata::Node node, co_await session.get(path));
        next.stat = node.stat;
        // The users of a damaged record count as suspended.
        if (!next.record.ParseFromString(node.value) || next.record.version() != 1) next.record.Clear();
        MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, auth::kUserBuckets, read_bucket, 64));
    }
    stored_ = std::move(next);
    keys_ = keys;

    std::vector<std::shared_ptr<const auth::Users>> in_force;
    for (const Stored::Bucket& bucket : stored_.buckets)
        if (bucket.stat && !stored_.is_suspended()) in_force.push_back(bucket.users);
    // Strangers read this text.
    const char* const gap = stored_.is_suspended()      ? "the stored users are suspended until 'millrace user resume'"
                            : !stored_.damage().empty() ? "the server cannot read the stored users"
                                                        : "";
    directory_.set_stored(std::move(in_force), gap);
    co_return ok();
}

Task<Result<void>> Follower::publish(metadata::MetadataStore& session, std::uint64_t obeys) {
    const std::string report =
        "1 " + std::to_string(obeys) + " " + directory_.file_digest() + " " + join(directory_.keys().ids(), ",");
    const bool exists = published_in_ == session.session();
    if (node_.empty() || (exists && report == published_)) co_return ok();
    const std::string path = kReportsPath + ("/" + node_);
    std::vector<metadata::Operation> change;
    if (exists) {
        change.emplace_back(metadata::Set{path, report});
    } else {
        // The previous process of this node may still own the report.
        MR_CO_TRY(const std::optional<metadata::Stat> old, co_await session.stat(path, {metadata::Freshness::kLatest}));
        if (old) change.emplace_back(metadata::Remove{path});
        if (!old) (void)co_await session.create(kReportsPath, "");
        change.emplace_back(metadata::Create{path, report, metadata::Lifetime::kEphemeral});
    }
    published_in_.reset();
    MR_CO_TRY_VOID(co_await session.multi(std::move(change), {}, Purpose::kMakesRoom));
    published_in_ = session.session();
    published_ = report;
    co_return ok();
}

Task<void> Follower::compare_files() {
    const std::shared_ptr<metadata::MetadataStore> session = session_();
    const auto reports = co_await read_reports(*session);
    compare_at_ = runtime_.clock.now() + kFilesSettle;
    if (!reports) co_return;
    std::vector<std::string> nodes;
    for (const auto& [node, report] : *reports)
        if (node != node_ && report.file_digest != directory_.file_digest()) nodes.push_back(node);
    const std::string found = nodes.empty() ? "" : plural(nodes.size(), "node") + " " + join(nodes, ", ");
    if (std::exchange(suspected_, found) == found || found.empty()) differing_ = found;
    if (found.empty()) compare_at_ = runtime_.clock.now() + kCompareFilesEvery;
}

std::string Follower::trouble() const {
    if (std::string damage = stored_.damage(); !damage.empty()) return damage;
    if (stored_.is_suspended()) return kSuspended;
    if (differing_.empty()) return "";
    return "the users file differs from that of " + differing_ + ", so a removed user may still get in. Run " +
           "'millrace user import FILE' with the right file, and then copy it to every node";
}

std::string Follower::warning() const {
    if (std::ranges::any_of(stored_.buckets, &Stored::Bucket::has_old_seal))
        return "some stored users are not sealed with the first line of users.key yet, so keep the other lines";
    const std::string& hidden = directory_.hidden();
    return hidden.empty() ? "" : "the users file hides the stored user " + hidden + ". Delete its line there";
}

}  // namespace millrace::controller::users
