// SPDX-License-Identifier: Apache-2.0
//
// The blocking classes of millrace/bookmark.h.
#include "client/bookmark/bookmark_calls.h"
#include "client/transaction/transactional_writer.h"

namespace millrace::client {

namespace {

class BookmarkFace final : public Bookmark, public KeptAfterFork<BookmarkFace> {
public:
    BookmarkFace(ClientCore& client, std::shared_ptr<BookmarkCore> core) : client_{client}, core_{std::move(core)} {}

    const std::vector<Position>& positions() const override { return core_->positions(); }
    Result<void> commit(const std::vector<Transaction*>& transactions, std::vector<Position> positions) override {
        MR_TRY(const TransactionCores cores, cores_of(client_, transactions));
        return block_on<void>(client_.home, [&] { return core_->commit(cores, std::move(positions)); });
    }

private:
    ClientCore& client_;
    const std::shared_ptr<void> client_owner_ = client_.owner.lock();
    const std::shared_ptr<BookmarkCore> core_;
};

class BookmarkManagerFace final : public BookmarkManager {
public:
    explicit BookmarkManagerFace(ClientCore& client) : client_{client} {}

    Result<std::unique_ptr<Bookmark>> open(const BookmarkName& name) override {
        const auto start = [&] { return BookmarkCore::open(client_, name); };
        MR_TRY(auto core, block_on<std::shared_ptr<BookmarkCore>>(client_.home, start));
        return std::unique_ptr<Bookmark>{std::make_unique<BookmarkFace>(client_, std::move(core))};
    }
    Result<BookmarkDescription> describe(const BookmarkName& name) override {
        const auto ask = [&] { return describe_bookmark(client_, name); };
        MR_TRY(BookmarkDescription bookmark, block_on<BookmarkDescription>(client_.home, ask));
        return measured(std::move(bookmark));
    }
    Result<std::vector<BookmarkDescription>> list(const std::string& scope) override {
        const auto ask = [&] { return list_bookmarks(client_, scope); };
        MR_TRY(auto bookmarks, block_on<std::vector<BookmarkDescription>>(client_.home, ask));
        for (BookmarkDescription& one : bookmarks) {
            MR_TRY(one, measured(std::move(one)));
        }
        return bookmarks;
    }
    Result<void> unmark(const BookmarkName& name) override {
        return block_on<void>(client_.home, [&] { return unmark_bookmark(client_, name); });
    }
    Result<void> remove(const BookmarkName& name) override {
        return block_on<void>(client_.home, [&] { return delete_bookmark(client_, name); });
    }

private:
    Result<BookmarkDescription> measured(BookmarkDescription bookmark) {
        return block_on<BookmarkDescription>(client_.home, [&] { return with_lag(client_, std::move(bookmark)); });
    }

    ClientCore& client_;
};

}  // namespace

std::unique_ptr<BookmarkManager> make_bookmark_manager(ClientCore& client) {
    return std::make_unique<BookmarkManagerFace>(client);
}

}  // namespace millrace::client
