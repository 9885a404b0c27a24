// SPDX-License-Identifier: Apache-2.0
#include "proto/controller/bookmark_calls.h"

#include "controller/access/testing/guard_fixture.h"
#include "proto/records/bookmarks.pb.h"

namespace millrace::controller::access {
namespace {

class GuardedBookmarks : public GuardFixture {
protected:
    static constexpr const char* kUsesGroups = "prn::/scope:s,READ;prn::/scope:s/reader-group:*,READ;";

    GuardedBookmarks() {
        scope_.set_scope("s");
        call("admin", "createScope", scope_).value();
        request_.set_scope("s");
        request_.set_name("b");
        request_.set_for_others(true);
        *request_.mutable_version() =
            call<records::BookmarkReply>("admin", proto::kOpenBookmarkMethod, request_)->version();
        with_position_ = request_;
        records::BookmarkPosition& position = *with_position_.add_positions();
        position.set_scope("t");
        position.set_stream("in");
        position.add_segments(0);
        position.add_offsets(0);
    }

    bool is_denied(Listed method, const Message& request) {
        const auto reply = send(method.row, request.SerializeAsString(), basic("ann"));
        return !reply && reply.error().is(ErrorCode::kPermissionDenied);
    }
    int listed() { return call<records::Bookmarks>("ann", proto::kListBookmarksMethod, scope_)->bookmarks_size(); }

    pb::ScopeInfo scope_;
    records::BookmarkRequest request_;
    records::BookmarkRequest with_position_;
};

TEST_F(GuardedBookmarks, ACommitReadsItsPositionsAndWritesItsTransactions) {
    records::BookmarkTransaction& transaction = *with_position_.add_transactions();
    transaction.set_scope("t");
    transaction.set_stream("out");
    const auto may_commit = [this](const std::string& in, const std::string& out) {
        set_user("ann", kUsesGroups + ("prn::/scope:t/stream:in," + in) + ";prn::/scope:t/stream:out," + out);
        return !is_denied(proto::kCommitBookmarkMethod, with_position_);
    };
    EXPECT_FALSE(may_commit("NONE", "READ_UPDATE"));
    EXPECT_FALSE(may_commit("READ", "READ"));
    EXPECT_TRUE(may_commit("READ", "READ_UPDATE"));
}

TEST_F(GuardedBookmarks, BelongToTheirFirstReader) {
    for (const char* user : {"ann", "bob"}) set_user(user, kUsesGroups + std::string{"prn::/scope:t/*,READ"});
    call("admin", proto::kCommitBookmarkMethod, with_position_).value();
    EXPECT_TRUE(is_denied(proto::kDeleteBookmarkMethod, request_));
    request_.set_for_others(false);
    request_.set_user("ann");
    for (const char* name : {"b", "new"}) {
        request_.set_name(name);
        call("bob", proto::kOpenBookmarkMethod, request_).value();
        EXPECT_TRUE(is_denied(proto::kOpenBookmarkMethod, request_)) << name;
        EXPECT_TRUE(is_denied(proto::kCommitBookmarkMethod, request_)) << name;
        EXPECT_TRUE(is_denied(proto::kDeleteBookmarkMethod, request_)) << name;
        EXPECT_FALSE(is_denied(proto::kDescribeBookmarkMethod, request_)) << name;
        call("admin", proto::kOpenBookmarkMethod, request_).value();
        EXPECT_TRUE(call("bob", proto::kDeleteBookmarkMethod, request_).ok()) << name;
    }
}

TEST_F(GuardedBookmarks, OfOtherPeoplesStreamsAreOutOfReach) {
    call("admin", proto::kCommitBookmarkMethod, with_position_).value();
    set_user("ann", kUsesGroups);
    EXPECT_TRUE(is_denied(proto::kOpenBookmarkMethod, request_));
    EXPECT_TRUE(is_denied(proto::kCommitBookmarkMethod, request_));
    EXPECT_TRUE(is_denied(proto::kDescribeBookmarkMethod, request_));
    EXPECT_TRUE(is_denied(proto::kDeleteBookmarkMethod, request_));
    EXPECT_EQ(listed(), 0);
    for (const char* rule : {"prn::/scope:t/stream:in,READ;", "prn::/scope:s/reader-group:b,READ_UPDATE;"}) {
        set_user("ann", rule + std::string{kUsesGroups});
        EXPECT_FALSE(is_denied(proto::kOpenBookmarkMethod, request_)) << rule;
        EXPECT_EQ(listed(), 1) << rule;
    }
    set_user("ann", "prn::/scope:s/reader-group:b,READ;prn::*,READ_UPDATE");
    EXPECT_TRUE(is_denied("deleteScopeRecursive", scope_));
}

}  // namespace
}  // namespace millrace::controller::access
