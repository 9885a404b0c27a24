// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/user_command_io.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "cli/input/secret_file.h"
#include "cli/render/saved_file.h"
#include "cli/terminal.h"
#include "client/core_of.h"
#include "common/auth/text.h"
#include "common/base/error_reasons.h"
#include "common/base/text_file.h"
#include "server/os/clocks.h"
#include "server/os/files.h"

namespace millrace::cli {
namespace {

constexpr std::int64_t kUsersLockWaitNs = 60'000'000'000;
constexpr int kUserEditsMax = 100;

// The lock is on the directory, because each change replaces the file.
Result<Descriptor> lock_directory_of_users(const std::string& path) {
    std::error_code error;
    const auto real = std::filesystem::weakly_canonical(std::filesystem::absolute(path, error), error);
    if (error) return system_error("cannot find '" + path + "'", error.value());
    const std::string directory = real.parent_path();
    const int number = ::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (number < 0) return system_error("cannot open the directory '" + directory + "'", errno);
    Descriptor opened{number};
    for (const std::int64_t end = now_ns() + kUsersLockWaitNs; ::flock(number, LOCK_EX | LOCK_NB) != 0;) {
        if (errno != EWOULDBLOCK) return system_error("cannot lock '" + directory + "'", errno);
        if (now_ns() > end)
            return Error{ErrorCode::kInUse, "another process has locked '" + directory + "' for a minute"};
        sleep_until_ns(now_ns() + 10'000'000);
    }
    return opened;
}

// On a full disk, SavedFile overwrites the file in place. Reserved space keeps it from stopping halfway.
Result<void> reserve_space_for_users(const std::string& path, std::size_t bytes) {
    const int number = ::open(path.c_str(), O_WRONLY | O_CLOEXEC);
    if (number < 0) return ok();
    const Descriptor file{number};
    if (::fallocate(number, FALLOC_FL_KEEP_SIZE, 0, static_cast<off_t>(bytes)) != 0 &&
        (errno == ENOSPC || errno == EDQUOT))
        return system_error("cannot write '" + path + "'", errno);
    return ok();
}

Result<std::string> ask_twice_for_password() {
    const auto password = ask_for_secret("New password: ");
    const auto again = password ? ask_for_secret("Once more: ") : std::nullopt;
    if (!again) return auth::malformed("no password was typed; for a user without one, give --no-password");
    if (*again != *password) return auth::malformed("the two passwords differ");
    return *password;
}

// Returns nothing for a removal.
Result<std::optional<auth::User>> edited_user(const UsersPlace& place, const auth::Users& users, const UserEdit& edit) {
    MR_TRY_VOID(check_edit(place, users, edit));
    if (edit.kind == UserEdit::Kind::kRemove) return std::optional<auth::User>{};
    const auto now = users.find(edit.name);
    auth::User user = now ? *now : auth::User{edit.name, std::nullopt, {}};
    user.rules = user.own_rules();
    if (edit.change) MR_TRY_VOID(edit.change(user));
    MR_TRY_VOID(user.change_password(edit.password));
    return std::optional{std::move(user)};
}

// The caller may lose its own access by the change, so this does not ask the server again.
Result<auth::Users> edit_stored_user(const UsersPlace& place, const UserEdit& edit) {
    MR_TRY(const server::UserListing before, read_users(place));
    MR_TRY(std::optional<auth::User> user, edited_user(place, before.users, edit));
    MR_TRY_VOID(change_server_users(*place.client,
                                    user ? server::put_user(before.users.find(edit.name).get(), *user, edit.password)
                                         : server::remove_user(edit.name)));
    auth::Users after;
    if (user) after.add(std::make_shared<const auth::User>(std::move(*user)));
    for (const auto& [name, other] : before.users.all())
        if (name != edit.name) after.add(other);
    return after;
}

}  // namespace

Result<UsersFile> read_users_file(const std::string& path, bool may_be_absent) {
    struct stat about{};
    if (::stat(path.c_str(), &about) == 0 && !S_ISREG(about.st_mode))
        return auth::malformed("the users file '" + path + "' is not a regular file");
    Result<std::string> text = load_text_file(path, auth::kMaxUsersFileBytes);
    if (!text && may_be_absent && text.error().is(ErrorCode::kNotFound)) return UsersFile{};
    UsersFile file;
    MR_TRY(file.text, std::move(text));
    auto users = auth::Users::parse(file.text);
    if (!users) return std::move(users).error().while_doing("users file '" + path + "'");
    file.users = std::move(*users);
    return file;
}

Result<auth::Users> edit_users_file(const std::string& path, bool may_be_absent,
                                    const std::function<Result<std::string>(const UsersFile&)>& change) {
    MR_TRY(const Descriptor directory, lock_directory_of_users(path));
    MR_TRY(const UsersFile before, read_users_file(path, may_be_absent));
    MR_TRY(const std::string text, change(before));
    // The server would refuse a file beyond the limits, also at its next start.
    MR_TRY(auth::Users after, auth::Users::parse(text));
    if (text == before.text) return after;

    const bool is_new = ::access(path.c_str(), F_OK) != 0;
    ::umask(0077);
    MR_TRY_VOID(reserve_space_for_users(path, text.size()));
    MR_TRY(SavedFile saved, SavedFile::open(path));
    MR_TRY_VOID(saved.save(text));
    struct stat owner{};
    if (is_new && ::geteuid() == 0 &&
        (::fstat(directory.number(), &owner) != 0 || ::lchown(path.c_str(), owner.st_uid, owner.st_gid) != 0))
        return system_error("cannot give '" + path + "' to the owner of its directory", errno);
    // Without this, a power cut could bring a removed user back.
    if (::fsync(directory.number()) != 0 && errno != EINVAL)
        return system_error("cannot sync the directory of '" + path + "'", errno);
    return after;
}

Result<server::UserListing> list_server_users(Client& client) {
    return client::call_core<server::UserListing>(
        client, [](client::ClientCore& core) { return server::list_users(core.controller); });
}

Result<void> change_server_users(Client& client, const records::UsersChange& change) {
    return client::call_core<void>(
        client, [&change](client::ClientCore& core) { return server::change_users(core.controller, change); });
}

Result<server::UserListing> read_users(const UsersPlace& place) {
    if (place.client) return list_server_users(*place.client);
    MR_TRY(UsersFile file, read_users_file(place.path, place.may_create));
    return server::UserListing{std::move(file.users)};
}

Result<void> check_edit(const UsersPlace& place, const auth::Users& users, const UserEdit& edit) {
    const bool adds = edit.kind == UserEdit::Kind::kAdd;
    if (adds == (users.find(edit.name) == nullptr)) return ok();
    if (adds) {
        return Error{ErrorCode::kAlreadyExists,
                     "user " + edit.name + " already exists; use 'millrace user passwd' or 'grant'"};
    }
    return Error{ErrorCode::kNotFound,
                 place.client ? "the server has no user " + edit.name
                              : "'" + place.path + "' has no user " + edit.name +
                                    ". For a stored user, name the server with --profile instead of its files"};
}

Result<auth::Users> edit_user(const UsersPlace& place, UserEdit edit) {
    if (place.client) {
        // The server computes the hash.
        edit.password.hash = {auth::kDefaultHashRounds, "", "unknown"};
        for (int edits = 1;; ++edits) {
            Result<auth::Users> after = edit_stored_user(place, edit);
            if (after || !after.error().is(ErrorReason::kChangedSincePreview) || edits == kUserEditsMax) return after;
        }
    }
    if (edit.password.sets()) edit.password.hash = auth::PasswordHash::of(edit.password.password);
    return edit_users_file(place.path, place.may_create, [&](const UsersFile& file) -> Result<std::string> {
        MR_TRY(const std::optional<auth::User> user, edited_user(place, file.users, edit));
        return user ? auth::with_user(file.text, *user) : auth::without_user(file.text, edit.name);
    });
}

Result<std::string> read_new_password(const std::optional<std::string>& file) {
    const bool asks = !file && is_terminal(kStandardInput);
    Result<std::string> password = asks ? ask_twice_for_password() : read_secret_line(file.value_or("/dev/stdin"));
    if (!password && !asks && !file)
        return auth::malformed(password.error().detail() + "; give a password there, or --generate or --no-password");
    if (password) MR_TRY_VOID(auth::check_new_password(*password));
    return password;
}

}  // namespace millrace::cli
