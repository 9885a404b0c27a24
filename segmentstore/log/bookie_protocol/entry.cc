// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/bookie_protocol/entry.h"

#include <utility>

#include <openssl/evp.h>

#include "common/base/binary.h"
#include "common/base/check.h"
#include "common/base/crc32c.h"

namespace millrace::bookkeeper {
namespace {

constexpr std::size_t kDigestBytes = 4;

}  // namespace

std::size_t Entry::payload_bytes() const {
    std::size_t bytes = 0;
    for (const Bytes& piece : payload) bytes += piece.size();
    return bytes;
}

std::vector<Bytes> encode_entry(const Entry& entry) {
    ByteBuffer header;
    header.reserve(kEntryHeaderBytes);
    BigEndianWriter out{header};
    out.i64(entry.ledger.number());
    out.i64(entry.id.number());
    out.i64(entry.last_confirmed.number());
    out.u64(entry.ledger_bytes);
    std::uint32_t digest = crc32c(header);
    for (const Bytes& piece : entry.payload) digest = crc32c(piece, digest);
    out.u32(digest);

    std::vector<Bytes> encoded;
    encoded.reserve(1 + entry.payload.size());
    encoded.emplace_back(std::move(header));
    for (const Bytes& piece : entry.payload) {
        if (!piece.empty()) encoded.push_back(piece);
    }
    return encoded;
}

Result<Entry> decode_entry(const Bytes& block) {
    if (block.size() < kEntryHeaderBytes) {
        return Error{ErrorCode::kCorrupt,
                     "an entry of " + std::to_string(block.size()) + " bytes, which is less than its header"};
    }
    BigEndianReader in{block};
    Entry entry;
    entry.ledger = LedgerId{in.i64()};
    entry.id = EntryId{in.i64()};
    entry.last_confirmed = EntryId{in.i64()};
    entry.ledger_bytes = in.u64();
    const std::uint32_t digest = in.u32();
    const Bytes payload = block.slice(kEntryHeaderBytes);
    if (digest != crc32c(payload, crc32c(block.view().first(kEntryHeaderBytes - kDigestBytes)))) {
        return Error{ErrorCode::kCorrupt, "the checksum of entry " + to_string(entry.id) + " of ledger " +
                                              to_string(entry.ledger) + " is wrong"};
    }
    entry.payload.push_back(payload);
    return entry;
}

MasterKey master_key(std::string_view password) {
    const std::string text = "ledger" + std::string{password};
    MasterKey key;
    const int made = EVP_Digest(text.data(), text.size(), reinterpret_cast<unsigned char*>(key.data()), nullptr,
                                EVP_sha1(), nullptr);
    MR_CHECK(made == 1);
    return key;
}

}  // namespace millrace::bookkeeper
