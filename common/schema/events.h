// SPDX-License-Identifier: Apache-2.0
//
// Events that name their schema: a zero byte, the schema's id in four bytes (big-endian), and the body. Confluent's
// serializers write the same bytes (docs/formats/schemas.md). Nothing here calls the registry, so these classes serve
// both blocking callers and coroutines. Thread rule: one thread at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/recent.h"
#include "common/schema/schema.h"

namespace millrace::schema {

using SchemaId = std::uint32_t;

inline constexpr std::size_t kSchemaHeaderBytes = 5;

// Returns nothing if the event does not begin like one with a schema.
std::optional<SchemaId> schema_id_of(std::string_view event);

class EventEncoder {
public:
    // See Schema::encode() for `message`.
    EventEncoder(SchemaId id, std::shared_ptr<const Schema> schema, std::string message = {},
                 Dialect dialect = Dialect::kPlain)
        : id_{id}, schema_{std::move(schema)}, message_{std::move(message)}, dialect_{dialect} {}

    // Like Json::parse(), but takes a bare NaN or Infinity if the schema's format can store them.
    Result<ShortLivedJson> parse(std::string_view text) const;
    // Appends one event. It takes all that EventDecoder::decode_line() prints. See Schema::encode_noting() for `doubt`.
    // Errors: those of Schema::encode(); `out` is then unchanged.
    Result<void> encode(const Json& value, std::string& out, std::string* doubt = nullptr) const;

    const Schema& schema() const { return *schema_; }

private:
    SchemaId id_;
    std::shared_ptr<const Schema> schema_;
    std::string message_;
    Dialect dialect_;
};

struct DecodeOptions {
    Dialect dialect = Dialect::kPlain;
    // 0.4.0 put a length before each value of the Avro schema "bytes". A later value may begin with the same bytes, so
    // only the user can say that they are no part of it.
    bool strips_length = false;

    auto operator<=>(const DecodeOptions&) const = default;
};

// Remembers the schemas that were used last. For each event:
//   if (auto id = decoder.missing(event)) decoder.learn(*id, <the registry's answer>);
//   decoder.decode(event, out);
class EventDecoder {
public:
    // With a `reader`, all values get its fields. Without one, each has those of its own schema.
    explicit EventDecoder(std::shared_ptr<const Schema> reader = nullptr, DecodeOptions options = {})
        : reader_{std::move(reader)}, options_{options} {}

    std::optional<SchemaId> missing(std::string_view event);
    // An error becomes the answer for all events with this id, so do not pass one that a retry could cure.
    void learn(SchemaId id, const Result<Source>& source);
    // Appends the event as JSON. The error says why the event does not decode; `out` is then unchanged.
    Result<void> decode(std::string_view event, std::string& out);
    // Like decode(), for programs that want an object in each line. In the plain dialect, any other value becomes
    // {"value": ...}, unless the schema also has such an object.
    Result<void> decode_line(std::string_view event, std::string& out);
    // How many events so far would have had another value with `strips_length`.
    std::uint64_t kept_lengths() const { return kept_lengths_; }

private:
    // Counts bytes of source text. A parsed schema takes up to a hundred times as much.
    static constexpr std::size_t kKeptBytes = 2 * 1024 * 1024;

    struct Learned {
        Decoder decoder;
        std::shared_ptr<const Schema> shape;  // the schema whose fields the values get
        bool omits_length = false;
    };
    const Result<Learned>* find(SchemaId id);

    const std::shared_ptr<const Schema> reader_;
    const DecodeOptions options_;
    std::uint64_t kept_lengths_ = 0;
    Recent<SchemaId, Result<Learned>> decoders_{kKeptBytes};
    // Most events have the same schema as the one before.
    SchemaId last_id_ = 0;
    const Result<Learned>* last_ = nullptr;
};

}  // namespace millrace::schema
