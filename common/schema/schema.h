// SPDX-License-Identifier: Apache-2.0
//
// A parsed schema in Avro, Protobuf or JSON Schema. It turns JSON into the body of an event and back, and judges
// whether it can read what another schema wrote (docs/use/schemas.md). All input may come from strangers. Each call
// stays within the limits of walk.h, which still allow about a second of work, so a server must make these calls on its
// blocking pool. Thread rule: schemas and decoders never change, so any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/schema/json.h"
#include "common/schema/walk.h"

namespace millrace::schema {

// The registry stores these numbers.
enum class Format : std::uint8_t { kAvro = 0, kProtobuf = 1, kJson = 2 };

// "AVRO", "PROTOBUF" or "JSON".
std::string_view format_name(Format format);
std::optional<Format> parse_format(std::string_view name);

// The JSON that stands for a value. kNative is the JSON of Avro's or Protobuf's own libraries.
enum class Dialect : std::uint8_t { kPlain, kNative };

struct Source {
    struct Import {
        std::string name;  // as the importing schema spells it
        std::string text;
    };

    Format format = Format::kAvro;
    std::string text;               // for Protobuf, a .proto file or a FileDescriptorProto in Base64
    std::vector<Import> imports{};  // indirect ones too; each comes after its own imports
    // Also takes the Avro schemas that Confluent's registry has accepted against the specification: names with a
    // hyphen or a leading digit, and defaults of the wrong type, which count as absent. Imports are always read so.
    bool lenient = false;
};

// Appends the JSON text of an event's body. After an error, it may have appended a part.
using Decoder = std::function<Result<void>(std::string_view body, std::string& out)>;

class Schema : public std::enable_shared_from_this<Schema> {
public:
    // Errors: kInvalidArgument, kTooLarge.
    static Result<std::shared_ptr<const Schema>> parse(const Source& source);
    virtual ~Schema() = default;

    virtual Format format() const = 0;
    // The schema as text for clients and people.
    virtual std::string text() const = 0;
    // Equal for two sources that differ only in layout, comments or the order of JSON keys.
    // Stored ids come from this text, so it must never change for a schema that a release has accepted.
    virtual std::string identity() const = 0;
    // Equal exactly if two sources define the same schema, however a library spells it. Nothing stores this text.
    // `normalized` also ignores what Confluent's normalisation ignores, such as the order of Protobuf fields.
    virtual std::string meaning(bool /*normalized*/) const { return identity(); }
    // Sentences about the parts of the schema that Millrace cannot apply to events.
    virtual std::vector<std::string> remarks() const { return {}; }
    // For Protobuf, the FileDescriptorProto in Base64. Otherwise text().
    virtual std::string serialized() const { return text(); }

    // Appends the body of an event. `message` names a Protobuf message; empty means the file's first one.
    // kInvalidArgument names the field that does not fit. Other errors: kTooLarge, kUnsupported.
    virtual Result<void> encode(const Json& value, std::string_view message, std::string& out,
                                Dialect dialect = Dialect::kPlain) const = 0;
    // Like encode(). If the value has a second reading, `doubt` becomes a sentence about it.
    virtual Result<void> encode_noting(const Json& value, std::string_view message, std::string& out, Dialect dialect,
                                       std::string& /*doubt*/) const {
        return encode(value, message, out, dialect);
    }
    // False only if encode() refuses every object with just this key.
    virtual bool may_take_member(std::string_view /*key*/) const { return true; }
    // Whether the schema has rules for an event's members, so that an object that breaks them is no wrapper.
    virtual bool describes_members() const { return false; }
    // Whether a body is the value's bytes alone, without the length that Avro's encoding puts first.
    virtual bool omits_length() const { return false; }
    // Like decoder_for(*this), but prints no name of a union's branch. Lifetime: the schema outlives the decoder.
    virtual Result<Decoder> key_decoder() const { return decoder_for(*this); }

    // Returns a decoder for bodies of the `writer` schema, which gives values the fields of this schema.
    // The decoder keeps both schemas alive.
    Result<Decoder> decoder_for(const Schema& writer, Dialect dialect = Dialect::kPlain) const;
    // Returns some reasons why this schema cannot read all that `writer` can write, or none if it can.
    // Several comparisons may share one walk, and so one limit. Errors: kTooLarge.
    Result<std::vector<std::string>> conflicts_with(const Schema& writer, Walk& walk) const;

protected:
    static constexpr std::size_t kConflictsMax = 10;

private:
    // `writer` has the same format.
    virtual Result<Decoder> make_decoder(const Schema& writer, Dialect dialect) const = 0;
    virtual std::vector<std::string> compare(const Schema& writer, Walk& walk) const = 0;
};

}  // namespace millrace::schema
