// SPDX-License-Identifier: Apache-2.0
//
// Java's versioned serialization (docs/formats/reader-group.md). Encoder and Decoder have the same calls, so one
// function describes a format for both. Pure; any thread.
#pragma once

#include <bit>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "client/group/state.h"
#include "common/base/binary.h"

namespace millrace::client::group {

// The three variable-length integer encodings.
enum class Compact : std::uint8_t { kInt, kLong, kSignedLong };

class Encoder {
public:
    static constexpr bool kDecodes = false;

    template <class... Fields>
    void operator()(const Fields&... fields) {
        (field(fields), ...);
    }
    // Clamps a value that the encoding cannot hold.
    void compact(Compact kind, std::int64_t value);
    void constant(std::uint8_t value) { out_.u8(value); }
    // Each function handles the fields of one revision.
    template <class... Revisions>
    void revisions(const Revisions&... each) {
        out_.u8(sizeof...(each));
        std::uint8_t id = 0;
        const auto write = [&](const auto& revision) {
            out_.u8(id++);
            out_.u32(0);
            const std::size_t start = out_.size();
            revision();
            out_.patch_u32(start - 4, static_cast<std::uint32_t>(out_.size() - start));
        };
        (write(each), ...);
    }
    // Writes a byte array that `contents` fills.
    template <class Contents>
    void array(const Contents& contents) {
        ByteBuffer other;
        other.swap(buffer_);
        contents();
        other.swap(buffer_);
        count(other.size());
        out_.bytes(other.view());
    }
    template <class Map, class Entry>
    void map(Map& entries, const Entry& entry) {
        count(entries.size());
        for (auto& [key, value] : entries) entry(key, value);
    }

    Bytes finish() { return Bytes{std::move(buffer_)}; }

private:
    void count(std::size_t size) { compact(Compact::kInt, static_cast<std::int64_t>(size)); }
    void field(bool value) { out_.u8(value ? 1 : 0); }
    void field(std::uint8_t value) { out_.u8(value); }
    void field(std::byte value) { out_.u8(static_cast<std::uint8_t>(value)); }
    void field(std::int32_t value) { out_.i32(value); }
    void field(std::int64_t value) { out_.i64(value); }
    void field(SegmentId value) { out_.i64(value.value); }
    void field(const KeyRange& value);
    void field(const std::string& value);
    void field(const StreamName& value) { field(value.to_string()); }
    void field(const Segment& value) { field(segment_name(value.stream, value.id)); }
    template <class Key, class Value>
    void field(const std::map<Key, Value>& entries) {
        map(entries, [this](const Key& key, const Value& value) { (*this)(key, value); });
    }
    template <class Collection>
    void field(const Collection& elements) {
        count(elements.size());
        for (const auto& element : elements) field(element);
    }

    ByteBuffer buffer_;
    BigEndianWriter out_{buffer_};
};

// After the first error, the decoder stays failed() and yields zeros.
class Decoder {
public:
    static constexpr bool kDecodes = true;

    explicit Decoder(ByteView bytes) : in_{bytes} {}

    template <class... Fields>
    void operator()(Fields&... fields) {
        (field(fields), ...);
    }
    void compact(Compact kind, std::int64_t& value);
    void constant(std::uint8_t value) { require(in_.u8() == value); }
    // Older writers omit later revisions; newer ones add revisions and fields, which are skipped.
    template <class... Revisions>
    void revisions(const Revisions&... each) {
        const std::uint8_t present = in_.u8();
        require(present > 0);
        std::uint8_t id = 0;
        const auto read = [&](const auto& revision) {
            if (id == present) return;
            constant(id++);
            within(in_.u32(), revision);
        };
        (read(each), ...);
        while (id < present) read([] {});
    }
    template <class Contents>
    void array(const Contents& contents) {
        within(count(), contents);
    }
    template <class Map, class Entry>
    void map(Map& entries, const Entry& entry) {
        entries.clear();
        for (std::size_t left = count(); left > 0 && !failed(); --left) {
            typename Map::key_type key{};
            typename Map::mapped_type value{};
            entry(key, value);
            entries.insert_or_assign(std::move(key), std::move(value));
        }
    }

    void require(bool condition) {
        if (!condition) in_.fail();
    }
    bool at_end() const { return in_.remaining() == 0; }
    bool failed() const { return in_.failed(); }

private:
    template <class Contents>
    void within(std::size_t size, const Contents& contents) {
        const BigEndianReader inner{in_.bytes(size)};
        const BigEndianReader outer = std::exchange(in_, inner);
        contents();
        require(!std::exchange(in_, outer).failed());
    }
    std::size_t count();
    void field(bool& value) { value = in_.u8() != 0; }
    void field(std::uint8_t& value) { value = in_.u8(); }
    void field(std::byte& value) { value = std::byte{in_.u8()}; }
    void field(std::int32_t& value) { value = in_.i32(); }
    void field(std::int64_t& value) { value = in_.i64(); }
    void field(SegmentId& value) { value.value = in_.i64(); }
    void field(KeyRange& value);
    void field(std::string& value);
    void field(StreamName& value);
    void field(Segment& value);
    template <class Key, class Value>
    void field(std::map<Key, Value>& entries) {
        map(entries, [this](Key& key, Value& value) { (*this)(key, value); });
    }
    template <class Collection>
    void field(Collection& elements) {
        for (std::size_t left = count(); left > 0 && !failed(); --left) {
            typename Collection::value_type element{};
            field(element);
            elements.insert(elements.end(), std::move(element));
        }
    }

    BigEndianReader in_;
};

}  // namespace millrace::client::group
