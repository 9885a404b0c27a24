// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/shelf_reader.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "common/base/crc32c.h"
#include "common/runtime/executor.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/tiering/index_rebuilder.h"

namespace millrace::tiering {

using container::ShelfDirectory;
using container::ShelvedRow;

Task<Result<Bytes>> ShelfReader::read(std::uint64_t position, std::size_t length,
                                      std::function<bool(ByteView)> is_intact) {
    std::optional<Error> trouble;
    for (const container::ObjectId copy : place_.copies) {
        Result<Bytes> bytes = co_await storage_.read(object_name(container_, copy), position, length);
        if (bytes && bytes->size() == length && is_intact(bytes->view())) {
            used_second_copy_ = used_second_copy_ || copy != place_.id();
            co_return bytes;
        }
        if (bytes || is_loss(bytes.error())) continue;
        // A bad sector or a refusal may concern only one copy, but a storage that is away has neither.
        if (!bytes.error().is(ErrorCode::kIo) && !storage::is_refusal(bytes.error())) co_return bytes;
        trouble = bytes.error();
    }
    if (trouble) co_return *trouble;
    co_return Error{ErrorCode::kCorrupt, "data is lost: objects " +
                                             object_name(container_, place_.copies[0]).to_string() + " and " +
                                             object_name(container_, place_.copies[1]).to_string() +
                                             " list sealed segments, and both are missing or damaged. Restore one of "
                                             "them from a backup"};
}

Task<Result<Bytes>> ShelfReader::read_cached(std::uint64_t position, std::uint32_t length, std::uint32_t crc) {
    const container::DataCache::ReadKey key{container_, place_.id().epoch, place_.id().sequence, position};
    Bytes bytes = cache_ != nullptr ? cache_->find_read(key) : Bytes{};
    if (!bytes.empty()) co_return bytes;
    MR_CO_TRY(bytes, co_await read(position, length, [crc](ByteView found) { return crc32c(found) == crc; }));
    if (cache_ != nullptr) cache_->keep_read(key, bytes);
    co_return bytes;
}

Task<Result<ShelfDirectory>> ShelfReader::directory() {
    MR_CO_TRY(const Bytes bytes,
              co_await read_cached(place_.directory_position, place_.directory_bytes, place_.directory_crc));
    co_return ShelfDirectory::decode(bytes);
}

Task<Result<std::vector<ShelvedRow>>> ShelfReader::page(ShelfDirectory::Page page) {
    MR_CO_TRY(const Bytes bytes, co_await read_cached(kObjectHeaderBytes + page.begin, page.length, page.crc));
    co_return container::decode_shelf_page(bytes.view());
}

Task<Result<std::vector<ShelvedRow>>> ShelfReader::rows() {
    MR_CO_TRY(const ShelfDirectory listed, co_await directory());
    const std::vector<ShelfDirectory::Page>& pages = listed.pages();
    std::vector<ShelvedRow> all;
    if (pages.empty()) co_return all;
    const auto is_intact = [&pages](ByteView found) {
        return std::ranges::all_of(pages, [found](const ShelfDirectory::Page& one) {
            return crc32c(found.subspan(one.begin, one.length)) == one.crc;
        });
    };
    MR_CO_TRY(const Bytes bytes,
              co_await read(kObjectHeaderBytes, pages.back().begin + pages.back().length, is_intact));
    for (const ShelfDirectory::Page& one : pages) {
        MR_CO_TRY(std::vector<ShelvedRow> more,
                  container::decode_shelf_page(bytes.view().subspan(one.begin, one.length)));
        std::ranges::move(more, std::back_inserter(all));
        co_await yield();
    }
    co_return all;
}

}  // namespace millrace::tiering
