// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/moment.h"

#include <utility>

#include "common/base/text.h"
#include "common/metadata/tree_rules.h"
#include "proto/controller/typed_calls.h"
#include "server/recovery/tail_part.h"

namespace millrace::recovery {

namespace {

using records::MomentRequest;

const records::Moment::Cut& cut_of(const records::Moment& moment, ContainerId id) {
    return moment.cuts(static_cast<int>(id.number()));
}

std::string tail_document(const records::Moment& moment, ContainerId id, std::uint32_t part) {
    return kTailsFolder + ("/" + tails_prefix(moment.id())) + "-" + to_string(id) + "-" + std::to_string(part);
}

Task<Result<records::MomentReply>> ask_about_moment(const ControllerCall& call, MomentRequest request) {
    const Result<std::string> bytes = co_await call(proto::kTakeMomentMethod.path(), request.SerializeAsString());
    MR_CO_TRY(records::MomentReply reply, proto::parse_reply(proto::kTakeMomentMethod, bytes));
    if (reply.obstacle().empty()) co_return reply;
    co_return Error{ErrorCode::kUnavailable, reply.obstacle()};
}

// A log that ends at the moment. A read-only container never changes it.
class TailLog final : public log::DurableLog {
public:
    TailLog(const records::Moment::Cut& cut, std::vector<Bytes> entries)
        : cut_{cut}, anchor_{Bytes::copy_of(cut.anchor())}, entries_{std::move(entries)} {}

    log::Index first() const override { return log::Index{cut_.first()}; }
    log::Index next() const override { return log::Index{cut_.end()}; }
    OwnerEpoch epoch() const override { return OwnerEpoch{cut_.epoch()}; }
    const Bytes& anchor() const override { return anchor_; }
    bool is_exclusive() const override { return true; }

    Task<Result<Bytes>> read(log::Index index, std::size_t offset, std::size_t length) override {
        if (index < first() || index >= next()) co_return Error{ErrorCode::kNotFound, "the tail lacks this entry"};
        const Bytes& entry = entries_[index.number() - cut_.first()];
        offset = std::min(offset, entry.size());
        co_return entry.slice(offset, std::min(length, entry.size() - offset));
    }
    Task<Result<log::Index>> append(std::vector<Bytes>) override { co_return read_only(); }
    Task<Result<void>> truncate(log::Index, Bytes) override { co_return read_only(); }
    Task<Result<void>> confirm_ownership() override { co_return ok(); }
    Task<void> close() override { co_return; }

private:
    static Error read_only() { return {ErrorCode::kClosed, "the log of a backup takes no changes"}; }

    const records::Moment::Cut& cut_;
    const Bytes anchor_;
    const std::vector<Bytes> entries_;
};

}  // namespace

Task<Result<records::Moment>> take_moment(const ControllerCall& call, std::uint32_t containers) {
    MomentRequest request;
    MR_CO_TRY(const records::MomentReply begun, co_await ask_about_moment(call, request));
    request.set_action(MomentRequest::FETCH);
    request.set_id(begun.id());
    for (std::string bytes;; request.set_first(bytes.size())) {
        const Result<records::MomentReply> page = co_await ask_about_moment(call, request);
        if (!page) {
            co_await end_moment(call, begun.id());
            co_return page.error();
        }
        bytes += page->data();
        if (page->size() > 0 && bytes.size() >= page->size()) co_return decode_moment(bytes, containers);
    }
}

Task<Result<void>> save_tail(const ControllerCall& call, records::Moment& moment, ContainerId id,
                             storage::LongTermStorage& backups) {
    records::Moment::Cut& cut = *moment.mutable_cuts(static_cast<int>(id.number()));
    MomentRequest request;
    request.set_action(MomentRequest::READ_TAIL);
    request.set_id(moment.id());
    request.set_container(id.number());
    request.set_first(cut.first());
    request.set_end(cut.end());
    // Even an empty tail needs one request, which lets the container take snapshots again.
    do {
        MR_CO_TRY(const records::MomentReply page, co_await ask_about_moment(call, request));
        if (page.data().empty()) break;
        const std::string name = tail_document(moment, id, cut.parts());
        const Bytes part = encode_tail_part(name, as_bytes(page.data()));
        MR_CO_TRY(const std::vector<Bytes> entries, decode_tail_part(name, part));
        cut.set_parts(cut.parts() + 1);
        MR_CO_TRY_VOID(co_await create_pair(backups, name, part));
        request.set_first(request.first() + entries.size());
    } while (request.first() < cut.end());
    co_return ok();
}

Task<void> end_moment(const ControllerCall& call, std::uint64_t moment) {
    MomentRequest request;
    request.set_action(MomentRequest::END);
    request.set_id(moment);
    (void)co_await ask_about_moment(call, request);
}

Result<records::Moment> decode_moment(const std::string& bytes, std::uint32_t containers) {
    records::Moment moment;
    const bool is_parsed = moment.ParseFromString(bytes);
    if (is_parsed && moment.version() > 1) return Error{ErrorCode::kUnsupported, "its moment has a newer format"};
    const auto has_path = [](const records::Moment::Node& node) { return metadata::check_user_path(node.path()).ok(); };
    if (is_parsed && std::cmp_equal(moment.cuts_size(), containers) && std::ranges::all_of(moment.nodes(), has_path))
        return moment;
    return Error{ErrorCode::kCorrupt, "its moment is malformed"};
}

std::string tails_prefix(std::uint64_t moment) { return hex_digits(moment, 16); }

Task<Result<void>> remove_tails(storage::LongTermStorage& backups, const records::Moment& moment) {
    for (std::uint32_t number = 0; std::cmp_less(number, moment.cuts_size()); ++number) {
        for (std::uint32_t part = 0; part < cut_of(moment, ContainerId{number}).parts(); ++part)
            MR_CO_TRY_VOID(co_await remove_pair(backups, tail_document(moment, ContainerId{number}, part)));
    }
    co_return ok();
}

Task<Result<std::vector<Bytes>>> SavedMoment::read_tail(ContainerId id, PairCheck* both) const {
    const records::Moment::Cut& cut = cut_of(moment, id);
    std::vector<Bytes> tail;
    for (std::uint32_t part = 0; part < cut.parts(); ++part) {
        const std::string name = tail_document(moment, id, part);
        std::vector<Bytes> entries;
        const auto decode = [&](const Bytes& bytes) -> Result<void> {
            MR_TRY(entries, decode_tail_part(name, bytes));
            return ok();
        };
        MR_CO_TRY_VOID(co_await read_pair(backups, name, decode, both));
        tail.insert(tail.end(), entries.begin(), entries.end());
    }
    if (cut.first() + tail.size() == cut.end()) co_return tail;
    co_return Error{ErrorCode::kCorrupt, "the tail of container " + to_string(id) + " lacks entries"};
}

Task<Result<void>> SavedMoment::visit(Runtime runtime, ContainerId id, storage::ObjectStorage& objects,
                                      std::function<Task<Result<void>>(container::Container&)> use) const {
    constexpr std::size_t kCacheBytes = 8 * 1024 * 1024;
    MR_CO_TRY(std::vector<Bytes> tail, co_await read_tail(id));
    TailLog log{cut_of(moment, id), std::move(tail)};
    container::AdmissionCredits credits{1};
    container::DataCache cache{kCacheBytes};
    container::Container container{
        runtime.executor,   runtime.clock, log, credits, cache, {.id = id, .storage = &objects, .read_only = true},
        [](const Error&) {}};
    Result<void> done = co_await container.recover();
    if (done && container.committed().number() != cut_of(moment, id).lsn())
        done = Error{ErrorCode::kCorrupt, "the tail of container " + to_string(id) + " ends at another operation"};
    if (done) done = co_await use(container);
    co_await container.close();
    co_return done;
}

}  // namespace millrace::recovery
