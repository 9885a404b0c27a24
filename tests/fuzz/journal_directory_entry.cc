// SPDX-License-Identifier: Apache-2.0
//
// Compares the read-only JournalView with a real Journal. The journal must reject any directory that the view rejects,
// and if both accept it they must return the same contents. A restart must then return those contents again, plus the
// new appends. A journal that salvages, as a bookie's does, must accept at least as much, and must then accept the
// directory that it leaves.
#include <cstdio>
#include <map>
#include <optional>
#include <string>

#include "common/sim/sim_disk_image.h"
#include "common/sim/world.h"
#include "segmentstore/log/journal/journal.h"
#include "segmentstore/log/journal/journal_impl.h"
#include "segmentstore/log/journal/journal_view.h"
#include "tests/fuzz/allocation_bound.h"
#include "tests/fuzz/described_journal.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"

namespace millrace::fuzz {
namespace {

using namespace millrace::log;

constexpr std::size_t kMiB = 1024 * 1024;
// Mostly read buffers of 1 MiB each; the rest is bookkeeping.
constexpr std::size_t kJournalMemoryBytes = 32 * kMiB;
const std::string kJournalDirectory = "/data/journal";

struct LogContents {
    std::uint64_t epoch = 0;
    std::uint64_t first = 0;
    std::vector<std::optional<ByteBuffer>> entries;  // from `first` on; empty for a durable entry that is damaged
    ByteBuffer anchor;
    bool operator==(const LogContents&) const = default;
};
using Contents = std::map<ContainerId, LogContents>;

void check_start_refusal(const Error& error) {
    if (!error.is(ErrorCode::kInternal)) check_refusal(error);  // kInternal: file numbers are used up
}

Task<LogContents> contents_of(DurableLog& log) {
    LogContents contents;
    contents.epoch = log.epoch().number();
    contents.first = log.first().number();
    contents.anchor.append(log.anchor().view());
    for (std::uint64_t i = contents.first; i < log.next().number(); ++i) {
        const Result<Bytes> body = co_await log.read(Index{i}, 0, kMiB);
        auto& entry = contents.entries.emplace_back();
        if (body) {
            entry.emplace().append(body->view());
        } else {
            MR_CHECK(body.error().is(ErrorCode::kCorrupt));
        }
    }
    co_return contents;
}

Task<std::optional<Contents>> look(Runtime runtime) {
    const auto files = co_await list_journal_files(runtime, kJournalDirectory, {});
    if (!files) check_start_refusal(files.error());
    auto view = co_await JournalView::open(runtime, kJournalDirectory, std::nullopt);
    if (!view) {
        check_start_refusal(view.error());
        co_return std::nullopt;
    }
    Contents contents;
    for (const ContainerId id : (*view)->logs()) {
        const auto log = (*view)->log(id);
        contents[id] = co_await contents_of(*log);
    }
    co_return contents;
}

// Opens the journal, reads these logs and appends one entry to each. Returns nothing if it rejects the directory.
Task<std::optional<Contents>> start_and_append(Runtime runtime, std::vector<ContainerId> ids) {
    JournalOptions options;
    options.directory = kJournalDirectory;
    options.file_bytes = kMiB;
    options.keep_free_bytes = 0;
    auto journal = co_await Journal::open(runtime, options);
    if (!journal) {
        check_start_refusal(journal.error());
        co_return std::nullopt;
    }
    Contents contents;
    for (const ContainerId id : ids) {
        auto log = co_await (*journal)->take_over(id);
        MR_CHECK(log.ok());
        contents[id] = co_await contents_of(**log);
        const Result<Index> appended = co_await (*log)->append({Bytes::copy_of("more")});
        MR_CHECK(appended.ok() && appended->number() == contents[id].first + contents[id].entries.size());
        co_await (*log)->close();
    }
    co_await (*journal)->close();
    co_return contents;
}

Task<bool> salvages(Runtime runtime) {
    JournalImpl journal{runtime,
                        {.directory = kJournalDirectory, .file_bytes = kMiB, .keep_free_bytes = 0},
                        {.salvage = true, .numbers_only_rise = true}};
    const Result<void> opened = co_await journal.recover_and_start();
    if (!opened) check_start_refusal(opened.error());
    co_await journal.close();
    co_return opened.ok();
}

std::vector<ContainerId> ids_of(const Contents& contents) {
    std::vector<ContainerId> ids;
    for (const auto& [id, log] : contents) ids.push_back(id);
    return ids;
}

// Returns the contents as the next owner finds them.
Contents taken_over(Contents contents) {
    for (auto& [id, log] : contents) ++log.epoch;
    return contents;
}

void check_equal(const Contents& found, const Contents& expected) {
    if (found == expected) return;
    for (const auto& [what, contents] : {std::pair{"found", found}, std::pair{"expected", expected}}) {
        for (const auto& [id, log] : contents) {
            std::fprintf(stderr, "%s: log %u in epoch %llu: %zu entries from %llu, an anchor of %zu bytes\n", what,
                         id.number(), static_cast<unsigned long long>(log.epoch), log.entries.size(),
                         static_cast<unsigned long long>(log.first), log.anchor.size());
        }
    }
    MR_CHECK(found == expected);
}

sim::Node& machine_with(sim::World& world, ByteView input) {
    sim::DiskOptions quick;
    quick.slow_one_in = 0;
    sim::Node& node = world.add_node("a", quick);
    sim::SimDisk::Image image;
    image.directories = {"/data", kJournalDirectory};
    for (const auto& [name, bytes] : described_journal(input))
        image.files[kJournalDirectory + "/" + name].write(0, bytes.view());
    node.disk().load(image);
    return node;
}

// Returns whether a journal accepts the directory.
bool check_strict_start(ByteView input) {
    const AllocationBound bound{kJournalMemoryBytes};
    sim::World world{1};
    sim::Node& node = machine_with(world, input);
    const auto seen = world.run([&] { return look(node.runtime()); });
    const auto started =
        world.run([&] { return start_and_append(node.runtime(), seen ? ids_of(*seen) : std::vector<ContainerId>{}); });
    if (!seen) MR_CHECK(!started);
    // A real start checks the data that it rewrites more strictly than a view does.
    if (!seen || !started) return false;
    check_equal(*started, taken_over(*seen));
    node.crash();
    Contents expected = taken_over(*started);
    for (auto& [id, log] : expected) log.entries.emplace_back().emplace().append(as_bytes("more"));
    const auto again = world.run([&] { return start_and_append(node.runtime(), ids_of(expected)); });
    MR_CHECK(again.has_value());
    check_equal(*again, expected);
    return true;
}

}  // namespace

void journal_directory(ByteView input) {
    const bool sound = check_strict_start(input);
    sim::World world{1};
    sim::Node& node = machine_with(world, input);
    const bool salvaged = world.run([&] { return salvages(node.runtime()); });
    MR_CHECK(salvaged || !sound);
    node.crash();
    if (salvaged) MR_CHECK(world.run([&] { return salvages(node.runtime()); }));
}

}  // namespace millrace::fuzz
