// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/s3/s3_storage.h"

#include <algorithm>
#include <array>

#include "common/runtime/at_once.h"
#include "common/runtime/fresh_directory.h"
#include "segmentstore/storage/s3/s3_object_writer.h"

namespace millrace::storage::s3 {

namespace {

const std::string kMarkName = "STORAGE";
const std::string kClusterName = "CLUSTER";
const std::string kDocuments = "meta/";
constexpr std::size_t kSmallObjectBytesMax = 64 * 1024;
constexpr std::chrono::seconds kAbortGrace{1};
constexpr std::size_t kChecksOfChange = 3;
constexpr std::chrono::milliseconds kClearanceLasts{500};
constexpr std::size_t kWithoutUploadMax = 8192;

}  // namespace

S3Storage::S3Storage(Runtime runtime, std::unique_ptr<Client> client)
    : runtime_{runtime}, bucket_{std::move(client)}, place_{bucket_.client().place().to_string()} {}

S3Storage::~S3Storage() {
    give_up_after(kAbortGrace);
    writes_.close();
    give_up_after(std::chrono::seconds{0});
}

void S3Storage::limit_uploads(std::uint64_t bytes) {
    const std::size_t parts = std::max<std::size_t>(2, bytes / bucket_.client().options().part_bytes);
    parts_ = std::make_shared<Permits>(std::min(parts, kParts));
    large_writers_.emplace(std::min(parts, kLargeWriters));
}

Task<Result<std::unique_ptr<S3Storage>>> S3Storage::open(Runtime runtime, Place place, bool format, Options options,
                                                         bool may_lack_mark) {
    const std::uint64_t seed = runtime.random.next();
    auto client =
        co_await run_blocking(runtime.blocking, [&] { return Client::make(runtime.clock, place, options, seed); });
    if (!client) co_return std::move(client).error().while_doing("the settings for " + place.to_string());
    std::unique_ptr<S3Storage> storage{new S3Storage{runtime, std::move(*client)}};
    Result<StorageId> id = co_await storage->on(storage->checks_, [&] { return storage->read_or_make_mark(format); });
    if (may_lack_mark && is_lost_mark(id)) id = kUnmarked;
    MR_CO_TRY(storage->id_, std::move(id));
    co_return std::move(storage);
}

Result<StorageId> S3Storage::read_mark() {
    MR_TRY(const Bytes mark, bucket_.get(kMarkName, kSmallObjectBytesMax));
    Result<StorageId> id = decode_storage_mark(mark.view());
    if (!id) return std::move(id).error().while_doing(bucket_.client().describe(kMarkName));
    return id;
}

Result<void> S3Storage::verify_empty() {
    MR_TRY(const std::vector<std::string> names, contents());
    if (names.empty()) return ok();
    return Error{ErrorCode::kFailedPrecondition, "'" + place_ + "' cannot become a long-term storage: it has '" +
                                                     web::quotable(names.front()) + "' in it, and must be empty"};
}

Result<StorageId> S3Storage::read_or_make_mark(bool format) {
    Result<StorageId> found = read_mark();
    if (found || !found.error().is(ErrorCode::kNotFound)) return found;
    if (!format)
        return Error{
            ErrorCode::kNotFound,
            "'" + place_ + "' is not a long-term storage: it has no object STORAGE. Check the prefix and the endpoint"};
    MR_TRY_VOID(verify_empty());
    StorageId id;
    for (std::byte& byte : id) byte = static_cast<std::byte>(bucket_.client().random());
    const Result<void> created = bucket_.create(kMarkName, encode_storage_mark(id).view());
    if (!created && !created.error().is(ErrorCode::kAlreadyExists)) return created.error();
    // Another process may have been faster. The claims decide who may use the storage.
    return read_mark();
}

Result<void> S3Storage::verify_mark() {
    const Result<StorageId> id = read_mark();
    if (id ? *id == id_ : id_ == kUnmarked && is_lost_mark(id)) return ok();
    if (id || id.error().is(ErrorCode::kNotFound)) {
        return Error{ErrorCode::kUnavailable, "'" + place_ + "' is not this store's long-term storage any more: " +
                                                  (id ? "another one is there" : "its object STORAGE is gone")};
    }
    return id.error().is(ErrorCode::kClosed) ? id.error() : Error{ErrorCode::kUnavailable, id.error().detail()};
}

Result<void> S3Storage::run_check(std::size_t number, const std::string& free_name) {
    if (number == 0) return verify_mark();
    if (number == 1) return claim_ ? claim_->confirm() : ok();
    return free_name.empty() ? ok() : bucket_.require_absent(free_name);
}

Task<Result<S3Storage::Clearance>> S3Storage::clear(std::string free_name) {
    std::array<std::optional<Error>, kChecksOfChange> errors;
    const auto check = [&](std::size_t number) -> Task<Result<void>> {
        const Result<void> checked = co_await on(writes_, [&] { return run_check(number, free_name); });
        if (!checked) errors[number] = checked.error();
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, errors.size(), check));
    // The later checks mean nothing in another storage.
    for (const std::optional<Error>& error : errors) {
        if (error) co_return *error;
    }
    co_return Clearance{std::move(free_name), runtime_.clock.now()};
}

Task<Result<void>> S3Storage::change(Clearance clearance, std::function<Result<void>()> work) {
    co_return co_await on(writes_, [&]() -> Result<void> {
        if (runtime_.clock.now() > clearance.given_at + kClearanceLasts) {
            for (std::size_t number = 0; number < kChecksOfChange; ++number)
                MR_TRY_VOID(run_check(number, clearance.free_name));
        }
        return work();
    });
}

// An abandoned upload may be an earlier attempt under the same name.
void S3Storage::note_single_write(const std::string& name) {
    if (without_upload_.size() == kWithoutUploadMax) without_upload_.clear();
    if (abandoned_uploads_ == 0) without_upload_.insert(name);
}

Result<std::vector<std::string>> S3Storage::contents() {
    // Callers need the whole list only if it is very short.
    constexpr std::size_t kEnough = 100;
    MR_TRY(std::vector<std::string> names, bucket_.list("", false, kEnough));
    std::erase_if(names, [](const std::string& name) { return name == kMarkName || left_by_file_system(name); });
    return names;
}

Task<Result<void>> S3Storage::check_empty() {
    return on(checks_, [this] { return verify_empty(); });
}

Task<Result<void>> S3Storage::check_mark() {
    return on(checks_, [this] { return verify_mark(); });
}

Task<Result<void>> S3Storage::change_id(StorageId id) {
    MR_CO_TRY_VOID(co_await check_mark());
    Result<void> written =
        co_await on(checks_, [&] { return bucket_.overwrite(kMarkName, encode_storage_mark(id).view()); });
    if (!written) co_return std::move(written).error().with_unknown_fate();
    id_ = id;
    co_return ok();
}

Task<Result<bool>> S3Storage::used() {
    return on(checks_, [this]() -> Result<bool> {
        MR_TRY(const std::vector<std::string> names, contents());
        return std::ranges::any_of(names, [](const std::string& name) { return name != ServerClaim::kName; });
    });
}

Task<Result<bool>> S3Storage::claim_for_cluster(std::string cluster) {
    return on(checks_, [this, mine = cluster + "\n"]() -> Result<bool> {
        MR_TRY(std::vector<std::string> names, contents());
        if (names.empty()) {
            const Result<void> created = bucket_.create(kClusterName, as_bytes(mine));
            if (!created && !created.error().is(ErrorCode::kAlreadyExists)) return created.error();
            // A standalone server may have claimed the storage at the same moment.
            MR_TRY(names, contents());
        }
        if (names != std::vector{kClusterName}) return false;
        MR_TRY(const Bytes found, bucket_.get(kClusterName, kSmallObjectBytesMax));
        return as_text(found.view()) == mine;
    });
}

Task<Result<void>> S3Storage::claim_for_server(std::string data_directory, bool is_new) {
    std::unique_ptr<ServerClaim> claim;
    MR_CO_TRY_VOID(co_await on(checks_, [&]() -> Result<void> {
        claim = std::make_unique<ServerClaim>(bucket_, data_directory);
        MR_TRY_VOID(claim->take(is_new));
        // A cluster may have claimed the storage at the same moment.
        const Result<void> alone = is_new ? bucket_.require_absent(kClusterName) : ok();
        if (alone || !alone.error().is(ErrorCode::kAlreadyExists)) return alone;
        return Error{ErrorCode::kFailedPrecondition, "'" + place_ + "' is the long-term storage of a cluster"};
    }));
    MR_CHECK(claim_ == nullptr);
    claim_ = std::move(claim);
    checks_.submit([this] { claim_->keep(); });
    co_return ok();
}

Task<Result<void>> S3Storage::create_document(std::string name, Bytes contents) {
    MR_CO_TRY_VOID(check_document_name(name));
    if (contents.size() > kMaxDocumentBytes)
        co_return Error{ErrorCode::kTooLarge, "document " + name + " is too large"};
    MR_CO_TRY(const Clearance clearance, co_await clear(kDocuments + name));
    co_return co_await change(clearance, [&] { return bucket_.create_absent(kDocuments + name, contents.view()); });
}

Task<Result<Bytes>> S3Storage::read_document(std::string name) {
    return on(reads_, [this, name]() -> Result<Bytes> {
        MR_TRY_VOID(check_document_name(name));
        return explained(bucket_.get(kDocuments + name, kMaxDocumentBytes));
    });
}

Task<Result<std::vector<std::string>>> S3Storage::list_documents(std::string folder) {
    return on(reads_, [this, folder]() -> Result<std::vector<std::string>> {
        if (!folder.empty()) MR_TRY_VOID(check_document_name(folder));
        MR_TRY_VOID(verify_mark());
        MR_TRY(std::vector<std::string> names,
               bucket_.list(folder.empty() ? kDocuments : kDocuments + folder + "/", false));
        for (std::string& name : names) {
            if (name.ends_with('/')) name.pop_back();
        }
        std::erase_if(names, [](const std::string& name) { return !check_document_name(name); });
        std::ranges::sort(names);
        return names;
    });
}

Task<Result<void>> S3Storage::remove_document(std::string name) {
    MR_CO_TRY_VOID(check_document_name(name));
    MR_CO_TRY(const Clearance clearance, co_await clear(""));
    co_return co_await change(clearance, [&] { return bucket_.remove(kDocuments + name); });
}

Task<Result<std::unique_ptr<ObjectWriter>>> S3Storage::create(ObjectName name, Claim) {
    MR_CO_TRY_VOID(co_await clear(name.to_string()));
    co_return std::unique_ptr<ObjectWriter>{std::make_unique<S3ObjectWriter>(*this, name.to_string(), false)};
}

Task<Result<std::unique_ptr<ObjectWriter>>> S3Storage::replace(ObjectName name) {
    co_return std::unique_ptr<ObjectWriter>{std::make_unique<S3ObjectWriter>(*this, name.to_string(), true)};
}

Task<Result<void>> S3Storage::remove_unfinished() {
    return on(writes_, [this] { return bucket_.abort_all(""); });
}

Task<Result<Bytes>> S3Storage::read(ObjectName name, std::uint64_t offset, std::size_t length) {
    return on(reads_, [=, this] { return explained(bucket_.get_range(name.to_string(), offset, length)); });
}

Task<Result<std::uint64_t>> S3Storage::size(ObjectName name) {
    return on(reads_, [this, name] { return explained(bucket_.size(name.to_string())); });
}

Task<Result<void>> S3Storage::remove(ObjectName name) {
    MR_CO_TRY(const Clearance clearance, co_await clear(""));
    const bool may_have_upload = without_upload_.erase(name.to_string()) == 0;
    co_return co_await change(clearance, [&]() -> Result<void> {
        if (may_have_upload) MR_TRY_VOID(bucket_.abort_all(name.to_string()));
        return bucket_.remove(name.to_string());
    });
}

Task<Result<std::vector<ObjectName>>> S3Storage::list(ContainerId container) {
    return on(reads_, [this, container]() -> Result<std::vector<ObjectName>> {
        MR_TRY_VOID(verify_mark());
        const std::string first = ObjectName{container, OwnerEpoch{}, 0}.to_string();
        const std::string folder = first.substr(0, first.find('/') + 1);
        MR_TRY(const std::vector<std::string> names, bucket_.list(folder, true));
        std::vector<ObjectName> objects;
        for (const std::string& name : names) {
            // Foreign objects have names that do not parse.
            if (const auto object = ObjectName::parse(folder + name)) objects.push_back(*object);
        }
        return objects;
    });
}

}  // namespace millrace::storage::s3
