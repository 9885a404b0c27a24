// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/stream_load.h"

#include <gtest/gtest.h>

namespace millrace::controller::scaling {
namespace {

TEST(StreamLoad, AChangeThatIsReportedDuringAReadCausesAnotherRead) {
    records::StreamRecord record;
    record.set_state(records::StreamRecord::ACTIVE);
    record.mutable_current()->set_full(true);
    cluster::LoadReport::Stream change;
    change.reshaped = true;

    StreamLoad load;
    load.begin_read();
    load.add(change);
    load.follow({"s", "t"}, record, {}, 1, 0);
    EXPECT_TRUE(load.is_stale());

    load.begin_read();
    load.follow({"s", "t"}, record, {}, 1, 0);
    EXPECT_FALSE(load.is_stale());
}

}  // namespace
}  // namespace millrace::controller::scaling
