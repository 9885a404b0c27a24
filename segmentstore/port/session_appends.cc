// SPDX-License-Identifier: Apache-2.0
//
// Assembles the writer set-ups and appends of one connection, and passes them on.
#include <algorithm>
#include <utility>

#include "segmentstore/port/session.h"

namespace millrace::segmentstore {

Session::Next Session::on(wire::Padding) { return assembler_.padding(); }

// The protocol has no frame that closes a writer, and each transaction adds writers, so they would accumulate.
Task<void> Session::forget_finished_writers() {
    std::vector<std::shared_ptr<SessionWriter>> finished;
    const auto retire = [&finished](RequestHandler& handler) {
        for (auto& writer : Handler::of(handler).writers().retire_finished_writers())
            finished.push_back(std::move(writer));
    };
    co_await far_.visit(retire);
    retire(handler_);
    for (const auto& writer : finished) {
        const auto found = writers_.find(writer->set_up->id);
        if (found == writers_.end() || found->second != writer) continue;
        assembler_.forget(found->first);
        writers_.erase(found);
    }
}

Session::Next Session::on(wire::SetupAppend message) {
    auto writer = std::make_shared<SessionWriter>();
    MR_TRY(writer->set_up, assembler_.setup_append(message));
    writer->request = message.request_id;
    writer->place = shared_.containers.container_of(message.segment);
    // The writer's later appends belong to the new set-up, even while the set-up request waits.
    std::shared_ptr<SessionWriter> previous = std::exchange(writers_[message.writer_id], writer);
    // A refused set-up waits for nothing. The session drops the appends that follow it.
    const bool is_permitted = permit_writer(*writer, message);
    if (previous && (!is_permitted || previous->place != writer->place)) {
        HandlerCall drop{kind_of(message.kType), previous->place, 0,
                         [previous](RequestHandler& handler) { Handler::of(handler).writers().drop(*previous); }};
        // After a permitted set-up, the earlier appends that wait for a rate are still stored.
        pass_on_when_paid(is_permitted ? previous->permit : Permit{}, {}, std::move(drop));
        previous = nullptr;
    }
    if (!is_permitted) return ok();
    HandlerCall call{kind_of(message.kType), writer->place, bytes_of(message), nullptr};
    call.run = [writer, previous, message](RequestHandler& handler) {
        Handler::of(handler).writers().set_up(writer, previous, message);
    };
    pass_on_when_paid(writer->permit, {}, std::move(call));
    return ok();
}

Session::Next Session::on(wire::AppendBlock message) {
    block_bytes_ = message.data.size();
    return assembler_.append_block(std::move(message));
}

Session::Next Session::on(wire::AppendBlockEnd message) {
    const std::size_t frame_bytes = std::max(message.data.size(), std::exchange(block_bytes_, 0));
    MR_TRY(wire::Append append, assembler_.append_block_end(std::move(message)));
    connection_.expect_more(nullptr);
    take(wire::AppendBlockEnd::kType, std::move(append), frame_bytes);
    return ok();
}

Session::Next Session::on(wire::ConditionalAppend message) {
    const std::size_t frame_bytes = message.event.size();
    MR_TRY(wire::Append append, assembler_.conditional_append(std::move(message)));
    take(wire::ConditionalAppend::kType, std::move(append), frame_bytes);
    return ok();
}

Session::Next Session::on(wire::ConditionalBlockEnd message) {
    const std::size_t frame_bytes = message.data.size();
    MR_TRY(wire::Append append, assembler_.conditional_block_end(std::move(message)));
    take(wire::ConditionalBlockEnd::kType, std::move(append), frame_bytes);
    return ok();
}

void Session::take(wire::FrameType type, wire::Append append, std::size_t frame_bytes) {
    // Consecutive appends usually come from the same writer.
    if (!recent_ || recent_->set_up != append.writer) {
        const auto found = writers_.find(append.writer->id);
        MR_CHECK(found != writers_.end() && found->second->set_up == append.writer);
        recent_ = found->second;
    }
    if (recent_->failed) return;  // the client must set up again
    const std::size_t bytes = append.data.size();
    const limits::Cost cost{.written = bytes};
    const bool is_paid = limits_.try_take(kind_of(type), recent_->permit, cost);
    if (is_paid && run_.takes(*recent_, append)) return run_.add(append);
    pass_on_run();
    if (is_paid && AppendRun::may_hold(append)) return run_.begin(recent_, append);
    Appends appends = Appends::of_one(type, std::move(append), frame_bytes);
    if (is_paid) return pass_on(recent_, std::move(appends));
    appends.unpin_data();
    limits_.delay(kind_of(type), recent_->permit, cost, bytes,
                  [this, writer = recent_, held = std::move(appends)]() mutable {
                      handler_.forget_throttle_check();
                      pass_on(writer, std::move(held));
                  });
}

void Session::pass_on_run() {
    if (run_.empty()) return;
    pass_on(run_.writer(), run_.appends());
    run_.clear();
}

void Session::pass_on(const std::shared_ptr<SessionWriter>& writer, Appends appends) {
    if (!far_.serve(writer->place)) return handler_.writers().append(writer, std::move(appends));
    appends.own_data();
    HandlerCall call{kind_of(appends.type), writer->place, appends.data.size(), nullptr};
    call.run = [writer, appends = std::move(appends)](RequestHandler& handler) mutable {
        Handler::of(handler).writers().append(writer, std::move(appends));
    };
    far_.pass_on(std::move(call));
}

}  // namespace millrace::segmentstore
