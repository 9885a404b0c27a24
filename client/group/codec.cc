// SPDX-License-Identifier: Apache-2.0
#include "client/group/codec.h"

#include "client/group/versioned.h"
#include "millrace/reader_group.h"

namespace millrace::client::group {

namespace {

constexpr std::uint8_t kSerializerFormat = 0;
constexpr std::uint8_t kObjectVersion = 0;

void object(auto& io, const auto&... revisions) {
    io.constant(kSerializerFormat);
    io.constant(kObjectVersion);
    io.revisions(revisions...);
}

template <class Io>
void walk_cut(Io& io, const StreamName& stream, Cut& cut) {
    std::uint8_t version = 1;
    StreamName named = stream;
    io.constant(kSerializerFormat);
    io(version);
    io.revisions([&] {
        io(named);
        io.map(cut, [&](auto& segment, auto& offset) {
            io.compact(Compact::kLong, segment.value);
            io.compact(version == 0 ? Compact::kLong : Compact::kSignedLong, offset);
        });
    });
    if constexpr (Io::kDecodes) io.require(version <= 1 && named == stream);
}

template <class Io>
void walk_config(Io& io, Config& config) {
    const auto bound = [&](auto& stream, Cut& cut) {
        io(stream);
        io.array([&] {
            bool present = !cut.empty();
            if constexpr (Io::kDecodes) present = !io.at_end();
            if (present) walk_cut(io, stream, cut);
        });
    };
    const auto first = [&] {
        io(config.checkpoint_interval_ms, config.refresh_interval_ms);
        io.map(config.from, bound);
        io.map(config.until, bound);
    };
    const auto second = [&] {
        first();
        io(config.pending_checkpoints_max);
    };
    const auto third = [&] {
        io.compact(Compact::kInt, config.subscription);
        if constexpr (Io::kDecodes) io.require(config.subscription <= 2);
        io(config.generation);
        for (std::byte& byte : config.id) io(byte);
    };
    io.array([&] { object(io, first, second, third); });
}

void walk_with_ranges(auto& io, Offsets& offsets, Ranges& ranges) {
    io.map(offsets, [&](auto& segment, auto& offset) {
        io(segment);
        io(ranges.emplace(segment, kUnknownRange).first->second, offset);
    });
}

void walk(auto& io, Start& u) {
    const auto first = [&] {
        walk_config(io, u.config);
        io(u.offsets, u.ends);
    };
    io.revisions(first, [&] { walk_with_ranges(io, u.offsets, u.ranges); }, [&] { io(u.resetting); });
}
void walk(auto& io, State& u) {
    const auto first = [&] {
        Checkpoints& c = u.checkpoints;
        walk_config(io, u.config);
        io.array(
            [&] { object(io, [&] { io(c.names, c.missing, c.offsets, c.last); }, [&] { io(c.last_published); }); });
        io(u.distances, u.future, u.assigned, u.unassigned, u.ends);
    };
    io.revisions(first, [&] { io(u.last_read, u.ranges); }, [&] { io(u.resetting); });
}
void walk(auto& io, AddReader& u) {
    io.revisions([&] { io(u.reader); });
}
void walk(auto& io, RemoveReader& u) {
    io.revisions([&] { io(u.reader, u.offsets); });
}
void walk(auto& io, Release& u) {
    io.revisions([&] { io(u.reader, u.segment, u.offset); });
}
void walk(auto& io, Acquire& u) {
    io.revisions([&] { io(u.reader, u.segment); });
}
void walk(auto& io, SetDistance& u) {
    io.revisions([&] { io(u.reader, u.distance); }, [&] { walk_with_ranges(io, u.last_read, u.ranges); });
}
void walk(auto& io, Complete& u) {
    io.revisions([&] { io(u.reader, u.segment, u.successors); }, [&] { io(u.ranges); });
}
void walk(auto& io, ConfirmCheckpoint& u) {
    io.revisions([&] { io(u.checkpoint, u.reader, u.offsets); });
}
void walk(auto& io, BeginCheckpoint& u) {
    io.revisions([&] { io(u.checkpoint); });
}
void walk(auto& io, ClearCheckpointsBefore& u) {
    io.revisions([&] { io(u.checkpoint); });
}
void walk(auto& io, SetPublished& u) {
    io.revisions([&] { io(u.published); });
}
void walk(auto& io, SetResetting& u) {
    io.revisions([&] { io(u.resetting); });
}
void walk(auto& io, CancelCheckpoints&) {
    io.revisions([] {});
}

template <std::size_t... Types>
bool select_type(Update& update, std::size_t type, std::index_sequence<Types...>) {
    return ((type == Types && (update.emplace<Types>(), true)) || ...);
}

template <class Io>
void walk_update(Io& io, Update& update) {
    auto type = static_cast<std::uint8_t>(update.index());
    io.constant(kSerializerFormat);
    io(type);
    if constexpr (Io::kDecodes)
        io.require(select_type(update, type, std::make_index_sequence<std::variant_size_v<Update>>{}));
    io.constant(kObjectVersion);
    std::visit([&](auto& alternative) { walk(io, alternative); }, update);
}

void walk_checkpoint(auto& io, auto& name, std::map<StreamName, Cut>& cuts) {
    object(io, [&] {
        io(name);
        io.map(cuts, [&](auto& stream, Cut& cut) {
            io(stream);
            walk_cut(io, stream, cut);
        });
    });
}

void walk_histories(auto& io, std::map<StreamName, std::int32_t>& histories) {
    object(io, [&] { io(histories); });
}

}  // namespace

Bytes encode_update(Update update) {
    Encoder out;
    walk_update(out, update);
    return out.finish();
}

Result<Update> decode_update(ByteView bytes) {
    Decoder in{bytes};
    Update update;
    walk_update(in, update);
    if (in.failed())
        return Error{ErrorCode::kCorrupt, "the group's log has a damaged update, or one from a newer client"};
    return update;
}

Result<Watermark> decode_watermark(ByteView bytes) {
    Decoder in{bytes};
    Watermark mark;
    object(in, [&] {
        in(mark.lower, mark.upper);
        in.map(mark.offsets, [&](auto& segment, auto& offset) {
            object(in, [&] { in(segment.first, segment.second); });
            in(offset);
        });
    });
    if (in.failed()) return Error{ErrorCode::kCorrupt, "a watermark is damaged"};
    return mark;
}

}  // namespace millrace::client::group

namespace millrace {

Bytes Checkpoint::to_bytes() const {
    std::map<StreamName, client::group::Cut> cuts;
    for (const Position& position : positions) cuts[position.stream] = position.offsets;
    client::group::Encoder out;
    client::group::walk_checkpoint(out, name, cuts);
    // Pravega's client reads no further than its own object.
    std::map<StreamName, std::int32_t> histories;
    for (const Position& position : positions) {
        if (position.history != 0) histories[position.stream] = static_cast<std::int32_t>(position.history);
    }
    if (!histories.empty()) client::group::walk_histories(out, histories);
    return out.finish();
}

Result<Checkpoint> Checkpoint::from_bytes(ByteView bytes) {
    Checkpoint checkpoint;
    std::map<StreamName, client::group::Cut> cuts;
    client::group::Decoder in{bytes};
    client::group::walk_checkpoint(in, checkpoint.name, cuts);
    std::map<StreamName, std::int32_t> histories;
    if (!in.at_end()) client::group::walk_histories(in, histories);
    if (in.failed()) return Error{ErrorCode::kInvalidArgument, "the bytes are not a checkpoint of a reader group"};
    for (auto& [stream, cut] : cuts)
        checkpoint.positions.push_back({stream, std::move(cut), static_cast<std::uint32_t>(histories[stream])});
    return checkpoint;
}

}  // namespace millrace
