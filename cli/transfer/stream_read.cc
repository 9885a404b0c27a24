// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/stream_read.h"

#include <iostream>
#include <memory>
#include <optional>
#include <string>

#include "cli/input/arguments.h"
#include "cli/input/stream_place.h"
#include "cli/registry_call.h"
#include "cli/render/decoded_events.h"
#include "cli/render/event_printer.h"
#include "cli/render/saved_file.h"
#include "cli/transfer/group_read.h"
#include "cli/transfer/key_events.h"
#include "cli/transfer/last_events.h"
#include "cli/transfer/skipped_events.h"
#include "common/base/error_reasons.h"
#include "server/os/files.h"
#include "server/os/output.h"
#include "server/os/signals.h"

namespace millrace::cli {
namespace {

struct ReadSpan {
    StreamName stream;
    StreamPlace from;
    StreamPlace until;
    EventChoice choice;
};

// How long each loop iteration waits for an event. This bounds the delay in noticing a stop signal or a closed pipe.
constexpr std::chrono::milliseconds kTurn{200};

Result<void> read_events(const ReadArguments& arguments, EventReader& reader, const Output& output,
                         EventPrinter& printer, SkippedEvents& skipped) {
    constexpr std::uint64_t kEventsPerCheck = 4096;
    for (std::uint64_t events = 0; arguments.count == 0 || events < arguments.count;) {
        if (stop_requested()) return ok();
        auto next = reader.next(std::chrono::milliseconds{0});
        if (next.ok() && next->outcome == EventReader::Outcome::kTimedOut) {
            // No event is ready, so flush the output before waiting.
            MR_TRY_VOID(printer.flush());
            MR_TRY_VOID(printer.save_now_and_then());
            if (output.closed()) return Error{ErrorCode::kClosed, "the output was closed"};
            next = reader.next(kTurn);
        }
        if (!next && next.error().is(ErrorCode::kTruncated)) {
            skipped.note(next.error());
            continue;
        }
        if (!next) return std::move(next).error();
        if (next->outcome == EventReader::Outcome::kEndOfStream) return ok();
        const bool has_waited = next->outcome == EventReader::Outcome::kTimedOut;
        if (!has_waited || arguments.follow) skipped.fix_start();
        if (has_waited) continue;
        MR_TRY_VOID(printer.print(next->event));
        if (++events % kEventsPerCheck == 0) MR_TRY_VOID(printer.save_now_and_then());
    }
    return ok();
}

EventFormat format_of(const CommandLine& line, const ReadArguments& arguments) {
    if (arguments.framing == "length") return EventFormat::kLengths;
    return line.json() || arguments.framing == "json" ? EventFormat::kJson : EventFormat::kLines;
}

int fail_to_read(const CommandLine& line, const Error& error) {
    const int code = fail(line, error);
    const bool is_about_until = error.is(ErrorReason::kEndPosition);
    // The start position or the current position is no longer valid for the stream.
    if (error.is(ErrorCode::kFailedPrecondition) && !is_about_until) {
        std::cerr << "Use --from head to get all remaining events, possibly with repeats, or --from tail to get only "
                     "new ones. After a restore, run a command with --bookmark or --group again as it is."
                  << std::endl;
    }
    return code;
}

// Finds the start first, so that a recent time never lies beyond the end.
Result<ReaderOptions> locate_span(const ReadSpan& span, bool follow, StreamManager& streams) {
    ReaderOptions options;
    if (span.from.position || span.from.time) {
        MR_TRY(options.position, locate(span.from, span.stream, streams));
    } else if (span.from.tail) {
        options.from = ReaderOptions::From::kTail;
    }
    if (follow) return options;
    if (span.until.tail) {
        MR_TRY(const StreamDescription description, streams.describe(span.stream));
        // A sealed stream needs no end position.
        if (description.sealed) return options;
    }
    MR_TRY(options.until, locate(span.until, span.stream, streams));
    return options;
}

Result<ReaderOptions> locate_last(const ReadSpan& span, const ReadArguments& arguments, Client& client) {
    ReaderOptions options;
    MR_TRY(const Position end, locate(span.until, span.stream, client.streams()));
    MR_TRY(options.position, position_before(client, end, arguments.last));
    if (!arguments.follow) options.until = end;
    return options;
}

// Leaves the bookmark's positions in other streams as they are. Reports a failure only once.
SavePosition save_in_bookmark(Bookmark& bookmark, const Output& output) {
    return [&bookmark, &output, last = ok()](const Position& position) mutable {
        // The events in a pipe are lost if the next program ends without reading them.
        if (last) last = output.drain();
        if (!last) return last;
        std::vector<Position> positions = bookmark.positions();
        std::erase_if(positions, [&](const Position& one) { return one.stream == position.stream; });
        positions.push_back(position);
        return last = bookmark.commit({}, std::move(positions));
    };
}

int read_alone(const CommandLine& line, const ReadArguments& arguments, const ReadSpan& span, DecodedEvents* decoded) {
    const auto name = parse_bookmark_name(arguments.bookmark.value_or("none"), span.stream.scope);
    if (arguments.bookmark && !name) return fail_usage(line, name.error());
    SavePosition save_to;
    if (arguments.save_position && arguments.save_position->empty()) {
        // Probably an unset shell variable. Only warn, because the first release accepted it.
        std::cerr << "--save-position names no file: the position will not be saved" << std::endl;
    } else if (arguments.save_position) {
        auto opened = SavedFile::open(*arguments.save_position);
        if (!opened) return fail(line, std::move(opened).error().while_doing("--save-position"));
        save_to = save_in(std::move(opened).value());
    }

    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    auto options = arguments.last > 0 ? locate_last(span, arguments, **client)
                                      : locate_span(span, arguments.follow, (*client)->streams());
    if (!options) return fail(line, options.error());
    bool is_from_oldest = !span.from.position && !span.from.tail;
    // Only a reader from the head knows that it has not missed the records which a topic has deleted behind its head.
    if (options->position && !span.from.position) {
        const Result<Position> head = (*client)->streams().head(span.stream);
        if (head && head->offsets == options->position->offsets) options->position.reset();
    }
    std::unique_ptr<Bookmark> bookmark;
    if (arguments.bookmark) {
        // A misspelt stream must neither create a bookmark nor fence a program.
        if (const auto found = (*client)->streams().configuration(span.stream); !found)
            return fail(line, found.error());
        auto opened = (*client)->open_bookmark(*name);
        if (!opened) return fail(line, opened.error());
        bookmark = std::move(*opened);
        if (auto position = bookmark->position(span.stream)) {
            options->position = std::move(position);
            is_from_oldest = false;
        }
    }
    auto reader = span.choice.key || span.choice.segment
                      ? create_chosen_reader(line, **client, span.stream, span.choice, *options)
                      : (*client)->create_reader(span.stream, *options);
    if (!reader && bookmark && reader.error().is(ErrorCode::kFailedPrecondition)) {
        return fail(
            line, {reader.error().code(), reader.error().detail() + ". To start again, run 'millrace bookmark delete " +
                                              name->to_string() + "'"});
    }
    if (!reader) return fail_to_read(line, reader.error());
    catch_stop_signals();

    Output output{kStandardOutput};
    if (bookmark) save_to = save_in_bookmark(*bookmark, output);
    EventPrinter printer{format_of(line, arguments), output, std::move(save_to), **reader, decoded};
    int code = kDone;
    std::string said;
    const auto note = [&](const Result<void>& result) {
        if (result) return;
        code = kFailed;
        // Print no error if the next program (head, less) closed the pipe. Report a repeated error only once: an
        // unwritable file fails twice.
        if (result.error().is(ErrorCode::kClosed) || result.error().detail() == said) return;
        fail_to_read(line, result.error());
        said = result.error().detail();
    };
    SkippedEvents skipped{line, is_from_oldest};
    note(read_events(arguments, **reader, output, printer, skipped));
    note(printer.flush());
    // Save even after a failure, so that the next run does not repeat printed events.
    note(printer.save());
    note(skipped.outcome());
    return code;
}

Result<ReadSpan> parse_span(const CommandLine& line, const ReadArguments& arguments) {
    ReadSpan span;
    MR_TRY(span.stream, parse_stream_name(line, arguments.stream));
    MR_TRY(span.from, parse_place(line, "--from", arguments.from.value_or("head"), span.stream));
    if (arguments.since) {
        MR_TRY(span.from.time, parse_time_option(line, "--since", *arguments.since));
    }
    MR_TRY(span.until, parse_place(line, "--until", arguments.until, span.stream));
    span.choice.key = arguments.key;
    if (arguments.segment) {
        MR_TRY(span.choice.segment, parse_segment_id(*arguments.segment));
    }
    if (span.from.time && span.until.time && *span.until.time < *span.from.time) {
        return Error{ErrorCode::kInvalidArgument, "--until " + arguments.until + " lies before the start"};
    }
    return span;
}

int read_span(const CommandLine& line, const ReadArguments& arguments, const ReadSpan& span, DecodedEvents* decoded) {
    if (!arguments.group) return read_alone(line, arguments, span, decoded);
    const auto group = parse_group_name(*arguments.group, span.stream.scope);
    if (!group) return fail_usage(line, group.error());
    if (const auto legal = check_user_name("reader", arguments.reader); !legal && !arguments.reader.empty()) {
        return fail_usage(line, legal.error());
    }
    return read_in_group(line, {.stream = span.stream,
                                .group = *group,
                                .reader = arguments.reader,
                                .from = arguments.from || arguments.since ? std::optional{span.from} : std::nullopt,
                                .follow = arguments.follow,
                                .count = arguments.count,
                                .format = format_of(line, arguments),
                                .decoded = decoded});
}

}  // namespace

Result<BookmarkName> parse_bookmark_name(const std::string& text, const std::string& default_scope) {
    const std::size_t slash = text.find('/');
    const bool has_scope = slash != std::string::npos;
    if (!has_scope && default_scope.empty())
        return Error{ErrorCode::kInvalidArgument, "'" + text + "' has no scope; name a bookmark as SCOPE/BOOKMARK"};
    BookmarkName name{has_scope ? text.substr(0, slash) : default_scope, has_scope ? text.substr(slash + 1) : text};
    MR_TRY_VOID(check_internal_name("scope", name.scope));
    MR_TRY_VOID(check_user_name("bookmark", name.bookmark));
    return name;
}

int read_command(const CommandLine& line, const ReadArguments& arguments) {
    const auto span = parse_span(line, arguments);
    if (!span) return fail_usage(line, span.error());
    if (arguments.framing == "length" && line.json()) {
        return fail_usage(line, {ErrorCode::kInvalidArgument, "--framing length and --output json exclude each other"});
    }
    if (!arguments.decode) return read_span(line, arguments, *span, nullptr);
    if (arguments.framing == "length") {
        return fail_usage(line, {ErrorCode::kInvalidArgument, "--framing length and --decode exclude each other"});
    }
    Result<StreamSchema> reader = StreamSchema{};
    if (arguments.schema_version) {
        const auto version = parse_schema_version(*arguments.schema_version);
        if (!version) return fail_usage(line, version.error());
        reader = fetch_stream_schema(line, span->stream, *version);
        if (!reader) return fail(line, reader.error());
    }
    DecodedEvents decoded{line, span->stream, reader->parsed, arguments.decoding,
                          format_of(line, arguments) == EventFormat::kJson};
    const int code = read_span(line, arguments, *span, &decoded);
    decoded.report();
    return code;
}

}  // namespace millrace::cli
