// SPDX-License-Identifier: Apache-2.0
//
// Puts the check of the history before every call that changes the storage.
#include "segmentstore/storage/history/storage_history.h"

namespace millrace::storage {

class GuardedStorage final : public LongTermStorage {
public:
    explicit GuardedStorage(StorageHistory& history) : history_{history}, storage_{*history.storage_} {}

    Task<Result<std::unique_ptr<ObjectWriter>>> create(ObjectName name, Claim claim) override {
        MR_CO_TRY_VOID(co_await history_.may_change(Change::kWrite));
        MR_CO_TRY(std::unique_ptr<ObjectWriter> writer, co_await storage_.create(name, claim));
        co_return std::unique_ptr<ObjectWriter>{std::make_unique<Writer>(*this, std::move(writer))};
    }
    Task<Result<void>> remove(ObjectName name) override {
        return checked(Change::kRemoval, [this, name] { return storage_.remove(name); });
    }
    Task<Result<void>> create_document(std::string name, Bytes contents) override {
        return checked(Change::kDocument, [this, name, contents] { return storage_.create_document(name, contents); });
    }
    Task<Result<void>> remove_document(std::string name) override {
        return checked(Change::kRemoval, [this, name] { return storage_.remove_document(name); });
    }
    // A node that sees another storage than the others must leave the containers to them.
    Task<Result<void>> check_mark() override {
        if (history_.rests_soundly()) co_return ok();
        MR_CO_TRY_VOID(co_await storage_.check_mark());
        if (history_.behind_ && history_.keeper_->is_shared()) MR_CO_TRY_VOID(co_await history_.check());
        co_return ok();
    }

    // These calls belong to the time before a history.
    Task<Result<void>> change_id(StorageId) override { co_return has_owner(); }
    Task<Result<bool>> claim_for_cluster(std::string) override { co_return has_owner(); }
    Task<Result<void>> claim_for_server(std::string, bool) override { co_return has_owner(); }

    const StorageId& id() const override { return storage_.id(); }
    const std::string& place() const override { return storage_.place(); }
    Task<Result<bool>> used() override { return storage_.used(); }
    Task<void> keep_space(std::uint64_t reserve, std::uint64_t keep_free, std::uint64_t leave_free) override {
        return storage_.keep_space(reserve, keep_free, leave_free);
    }
    void give_up_after(std::chrono::nanoseconds grace) override { storage_.give_up_after(grace); }
    Task<Result<Bytes>> read_document(std::string name) override { return storage_.read_document(std::move(name)); }
    Task<Result<std::vector<std::string>>> list_documents(std::string folder) override {
        return storage_.list_documents(std::move(folder));
    }
    Task<Result<Bytes>> read(ObjectName name, std::uint64_t offset, std::size_t length) override {
        return storage_.read(name, offset, length);
    }
    Task<Result<std::uint64_t>> size(ObjectName name) override { return storage_.size(name); }
    Task<Result<std::vector<ObjectName>>> list(ContainerId container) override { return storage_.list(container); }
    Task<void> check_free_space() override { return storage_.check_free_space(); }
    bool is_short_of_space() const override { return storage_.is_short_of_space(); }
    std::uint64_t room_to_reclaim() const override { return storage_.room_to_reclaim(); }
    bool keeps_removed_objects() const override { return storage_.keeps_removed_objects(); }
    std::string lack_of_space() const override { return storage_.lack_of_space(); }

private:
    using Change = StorageHistory::Change;

    class Writer final : public ObjectWriter {
    public:
        Writer(GuardedStorage& storage, std::unique_ptr<ObjectWriter> writer)
            : storage_{storage}, writer_{std::move(writer)} {}

        Task<Result<void>> append(std::vector<Bytes> pieces) override { return writer_->append(std::move(pieces)); }
        Task<Result<void>> hand_over() override { return writer_->hand_over(); }
        Task<Result<void>> finish() override {
            return storage_.checked(Change::kWrite, [this] { return writer_->finish(); });
        }
        bool was_repeated() const override { return writer_->was_repeated(); }
        std::uint64_t size() const override { return writer_->size(); }

    private:
        GuardedStorage& storage_;
        const std::unique_ptr<ObjectWriter> writer_;
    };

    Task<Result<void>> checked(Change change, std::function<Task<Result<void>>()> call) {
        MR_CO_TRY_VOID(co_await history_.may_change(change));
        const Result<void> done = co_await call();
        history_.note_change();
        co_return done;
    }
    Error has_owner() const { return {ErrorCode::kFailedPrecondition, "'" + place() + "' has an owner already"}; }

    StorageHistory& history_;
    LongTermStorage& storage_;
};

std::unique_ptr<LongTermStorage> StorageHistory::guarded() { return std::make_unique<GuardedStorage>(*this); }

}  // namespace millrace::storage
