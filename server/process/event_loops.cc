// SPDX-License-Identifier: Apache-2.0
#include "server/process/event_loops.h"

#include <algorithm>
#include <exception>
#include <string>
#include <utility>

#include "common/runtime/asio/asio_network.h"
#include "common/runtime/asio/loop_group.h"
#include "common/runtime/assert_on.h"
#include "common/telemetry/log.h"
#include "common/tls/move.h"
#include "server/os/machine.h"
#include "server/settings/server_settings.h"

namespace millrace::server {
namespace {

std::size_t default_loops() {
    // Leave one core for the threads that serve disks and RocksDB.
    std::size_t count = usable_cores() - 1;
    // Each loop takes three file descriptors, which must remain a small part of a low limit.
    constexpr std::size_t kDescriptorsPerLoop = 128;
    count = std::min(count, descriptor_limit() / kDescriptorsPerLoop);
    return std::clamp<std::size_t>(count, 1, ServerSettings::kLoopsMax);
}

}  // namespace

EventLoops::EventLoops() = default;
EventLoops::~EventLoops() = default;

Result<const loops::OtherLoops*> EventLoops::start(const Runtime& main, const ServerSettings& settings,
                                                   bool has_bookie) {
    const std::size_t count = *settings.event_loops != 0 ? *settings.event_loops : default_loops();
    loops_.main_connections = *settings.main_loop_connections;
    loops_.move = [](ByteStream& stream, const Executor& loop) { return tls::move_stream(stream, loop, move_socket); };
    loops_.shares_main_thread = [main = main.executor] { return runs_on(main); };
    group_ = std::make_unique<LoopGroup>(main.executor, static_cast<double>(*settings.main_loop_load) / 100);
    try {
        while (loops_.runtimes.size() + 1 < count) loops_.runtimes.push_back(group_->add());
        if (has_bookie && count > 1) {
            const Runtime own = group_->add("mr-journal");
            // Reads of long-term storage give way only to commits on the main loop's disk. With that loop's clock, the
            // journal's timers wake no further thread in an idle node.
            loops_.journal.emplace(loops::JournalLoop{
                {own.executor, main.clock, main.disk, own.network, own.random, main.blocking, main.remote_disk},
                std::bind_front(&LoopGroup::while_paused, own.executor)});
        }
    } catch (const std::exception& error) {  // no more threads or file descriptors
        loops_.runtimes.clear();
        group_.reset();
        return Error{ErrorCode::kUnavailable, "cannot start " + std::to_string(count) + " event loops: " +
                                                  error.what() + "; choose fewer with " + settings.event_loops.flag()};
    }
    if (count > 1) MR_LOG_INFO("the segment store uses several event loops", {"loops", count});
    return &loops_;
}

}  // namespace millrace::server
