// SPDX-License-Identifier: Apache-2.0
//
// A program that uses everything the client library of release 74d68e0 added to that of a318d55. It must compile, link
// and run with each later release, so never change it. ../a318d55/client_surface.cc explains its forms.
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <type_traits>
#include <vector>

#include <millrace/client.h>
#include <millrace/profile.h>

using namespace millrace;
using namespace std::chrono_literals;

namespace {

// Programs keep configurations in constants, which a member that owns memory would forbid.
static_assert(std::is_trivially_copyable_v<StreamConfig>);

#define EXPECT(...)                                                                \
    do {                                                                           \
        if (!(__VA_ARGS__)) {                                                      \
            std::fprintf(stderr, "%s:%d: %s\n", __FILE__, __LINE__, #__VA_ARGS__); \
            std::exit(1);                                                          \
        }                                                                          \
    } while (false)

const StreamName kStream{"s", "t"};
const Error kUnused{ErrorCode::kInternal, "not called"};

template <class T>
bool fails(const Result<T>& result, ErrorCode code) {
    return !result.ok() && result.error().is(code);
}

// Has only the functions that a subclass must have.
class PlainManager : public StreamManager {
public:
    Result<bool> create_scope(const std::string&) override { return kUnused; }
    Result<std::vector<std::string>> list_scopes() override { return kUnused; }
    Result<void> delete_scope(const std::string&) override { return kUnused; }
    Result<bool> create_stream(const StreamName&, const StreamConfig&) override { return kUnused; }
    Result<std::vector<std::string>> list_streams(const std::string&) override { return kUnused; }
    Result<StreamDescription> describe(const StreamName&) override { return kUnused; }
    Result<std::vector<EpochDescription>> epochs(const StreamName&, std::size_t) override { return kUnused; }
    Result<StreamConfig> configuration(const StreamName&) override { return kUnused; }
    Result<void> update_configuration(const StreamName&, const StreamConfig&) override { return kUnused; }
    Result<void> scale(const StreamName&, const std::vector<SegmentId>&, const std::vector<KeyRange>&) override {
        return kUnused;
    }
    Result<void> truncate(const StreamName&, const Position&) override { return kUnused; }
    Result<void> seal(const StreamName&) override { return kUnused; }
    Result<void> remove(const StreamName&) override { return kUnused; }
    Result<Position> head(const StreamName&) override { return kUnused; }
    Result<Position> tail(const StreamName&) override { return kUnused; }
};

class FakeManager : public PlainManager {
public:
    Result<StreamStorage> storage(const StreamName&) override {
        return StreamStorage{.live_bytes = std::int64_t{1} << 40,
                             .containers = 2,
                             .container_live_bytes = std::int64_t{3} << 40,
                             .container_dead_bytes = std::int64_t{4} << 40};
    }
};

void use_storage() {
    PlainManager plain;
    EXPECT(fails(plain.storage(kStream), ErrorCode::kUnsupported));
    FakeManager fake;
    StreamManager& streams = fake;
    const StreamStorage storage = streams.storage({"s", "t"}).value();
    EXPECT(storage.live_bytes >> 40 == 1 && storage.containers == 2);
    EXPECT(storage.container_live_bytes >> 40 == 3 && storage.container_dead_bytes >> 40 == 4);
    const StreamStorage none;
    EXPECT((none.live_bytes | none.containers | none.container_live_bytes | none.container_dead_bytes) == 0);
}

void use_profiles() {
    std::string directory = (std::filesystem::temp_directory_path() / "millrace-surface-XXXXXX").string();
    EXPECT(::mkdtemp(directory.data()) != nullptr);
    const std::string path = directory + "/profile";
    EXPECT(fails(load_profile(path), ErrorCode::kNotFound));

    std::ofstream{path} << "controller = 127.0.0.1:1\ntimeout = 7\ntls-ca = ca.pem\nuser = ann\npassword-file = word\n";
    std::ofstream{directory + "/word"} << "secret\n";
    const Result<ClientOptions> options = load_profile(path);
    EXPECT(options.ok());
    EXPECT(options->controller == "127.0.0.1:1" && options->connect_timeout == 7s);
    EXPECT(options->tls.ca_file == directory + "/ca.pem");
    EXPECT(options->credentials.user == "ann" && options->credentials.password == "secret");

    std::ofstream{path} << "no setting\n";
    EXPECT(fails(load_profile(path), ErrorCode::kInvalidArgument));
    std::filesystem::remove_all(directory);
}

// The release spells out how errors and results are copied and moved.
static_assert(std::is_copy_assignable_v<Error> && std::is_nothrow_move_assignable_v<Error>);
static_assert(std::is_copy_assignable_v<Result<std::string>>);
static_assert(std::is_nothrow_move_constructible_v<Result<std::unique_ptr<int>>>);
static_assert(!std::is_copy_constructible_v<Result<std::unique_ptr<int>>>);

}  // namespace

int main() {
    use_storage();
    use_profiles();
}
