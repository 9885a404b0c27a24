// SPDX-License-Identifier: Apache-2.0
//
// Runs Debian's ZooKeeper server on a loopback port, in its own temporary directory. The server stops when this object
// is destroyed or the thread that started it exits. Thread rule: one thread.
#pragma once

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/base/binary.h"
#include "common/base/check.h"
#include "common/base/text.h"
#include "common/metadata/metadata_store.h"
#include "common/runtime/network.h"

namespace millrace::metadata {

class RealServers {
public:
    // scripts/install-tests.sh installs the servers.
    static bool are_installed() {
        return std::filesystem::exists("/usr/share/java/zookeeper.jar") && std::filesystem::exists("/usr/bin/java");
    }

    // `count` is one, or three for an ensemble that elects a leader.
    explicit RealServers(std::size_t count) : servers_(count) {
        std::string pattern = (std::filesystem::temp_directory_path() / "millrace-zookeeper-XXXXXX").string();
        MR_CHECK(::mkdtemp(pattern.data()) != nullptr);
        directory_ = pattern;
        address_ = own_address();
        std::string members;
        for (std::size_t i = 0; i < count; ++i) {
            Server& server = servers_[i];
            server.port = free_port();
            server.directory = directory_ / std::to_string(i + 1);
            std::filesystem::create_directories(server.directory / "data");
            if (count == 1) break;
            std::ofstream{server.directory / "data" / "myid"} << i + 1;
            members += "server." + std::to_string(i + 1) + "=" + address_ + ":" + std::to_string(free_port()) + ":" +
                       std::to_string(free_port()) + "\n";
        }
        for (const Server& server : servers_) {
            std::ofstream{server.directory / "zoo.cfg"} << "dataDir=" << (server.directory / "data").string() << "\n"
                                                        << "clientPortAddress=" << address_ << "\n"
                                                        << "clientPort=" << server.port << "\n"
                                                        << "tickTime=250\ninitLimit=80\nsyncLimit=8\n"
                                                        << "minSessionTimeout=500\nmaxSessionTimeout=60000\n"
                                                        << "maxClientCnxns=0\nadmin.enableServer=false\n"
                                                        << members;
        }
        start();
    }
    RealServers(const RealServers&) = delete;
    RealServers& operator=(const RealServers&) = delete;
    ~RealServers() {
        kill();
        std::error_code ignored;
        std::filesystem::remove_all(directory_, ignored);
    }

    // The servers are ready about a second later.
    void start() {
        for (Server& server : servers_) start(server);
    }
    void kill() {
        for (Server& server : servers_) {
            if (server.process == 0) continue;
            ::kill(server.process, SIGKILL);
            ::waitpid(server.process, nullptr, 0);
            server.process = 0;
        }
    }

    // These skip billions of writes, with an entry in the log of a single server. REQUIRES: the server is killed.
    void set_version(std::string_view path, std::string_view value, Version version) {
        ByteBuffer fields;
        BigEndianWriter out{fields};
        for (const std::string_view text : {path, value}) write_text(out, text);
        out.u32(static_cast<std::uint32_t>(version.number()));
        append_to_log(5, fields);
    }
    // Creates the node as the last child that its parent can count.
    void create_last_child(std::string_view path) {
        ByteBuffer fields;
        BigEndianWriter out{fields};
        for (const std::string_view text : {path, std::string_view{}}) write_text(out, text);
        out.u32(1);   // one entry in the access list,
        out.u32(31);  // with all permissions
        for (const std::string_view text : {"world", "anyone"}) write_text(out, text);
        out.u8(0);  // persistent
        out.u32(0x7FFF'FFFF);
        append_to_log(1, fields);
    }

    std::vector<Endpoint> endpoints() const {
        std::vector<Endpoint> endpoints;
        for (const Server& server : servers_) endpoints.push_back({address_, server.port});
        return endpoints;
    }
    std::vector<std::filesystem::path> transactions() const {
        std::vector<std::filesystem::path> directories;
        for (const Server& server : servers_) directories.push_back(server.directory / "data" / "version-2");
        return directories;
    }
    std::string output() const {
        std::string output;
        for (const Server& server : servers_) {
            std::ifstream file{server.directory / "output"};
            output.append(std::istreambuf_iterator<char>{file}, {});
        }
        return output;
    }

private:
    struct Server {
        std::filesystem::path directory;
        std::uint16_t port = 0;
        pid_t process = 0;
    };

    static void write_text(BigEndianWriter& out, std::string_view text) {
        out.u32(static_cast<std::uint32_t>(text.size()));
        out.bytes(as_bytes(text));
    }

    // Writes a new file of the log, as TransactionLog describes it. Its one transaction begins a new epoch.
    void append_to_log(std::uint32_t kind, const ByteBuffer& fields) {
        const std::uint64_t change = (++epoch_ << 32) + 1;
        ByteBuffer transaction, file;
        BigEndianWriter in_transaction{transaction}, in_file{file};
        in_transaction.u64(0);  // session
        in_transaction.u32(0);  // request
        in_transaction.u64(change);
        in_transaction.u64(0);  // time
        in_transaction.u32(kind);
        in_transaction.bytes(fields.view());
        std::uint32_t low = 1, high = 0;  // Adler-32
        for (const std::byte byte : transaction.view()) {
            low = (low + std::to_integer<std::uint32_t>(byte)) % 65521;
            high = (high + low) % 65521;
        }
        in_file.bytes(as_bytes(std::string_view{"ZKLG"}));
        in_file.u32(2);  // format
        in_file.u64(0);  // database
        in_file.u64(high << 16 | low);
        write_text(in_file, as_text(transaction.view()));
        in_file.u8('B');
        std::ofstream{transactions().front() / ("log." + hex_digits(change, 16)), std::ios::binary}
            << as_text(file.view());
    }

    void start(Server& server) {
        MR_CHECK(server.process == 0);
        const std::string config = (server.directory / "zoo.cfg").string();
        const std::string output = (server.directory / "output").string();
        const char* const main = servers_.size() == 1 ? "org.apache.zookeeper.server.ZooKeeperServerMain"
                                                      : "org.apache.zookeeper.server.quorum.QuorumPeerMain";
        // Tuned for low memory and a quick start. Syncs are unnecessary, because the page cache survives a kill.
        const char* const arguments[] = {"java",
                                         "-Xmx256m",
                                         "-XX:+UseSerialGC",
                                         "-XX:TieredStopAtLevel=1",
                                         "-Dzookeeper.forceSync=no",
                                         "-Dzookeeper.preAllocSize=64",
                                         "-cp",
                                         "/etc/zookeeper/conf:/usr/share/java/zookeeper.jar",
                                         main,
                                         config.c_str(),
                                         nullptr};
        server.process = ::fork();
        MR_CHECK(server.process >= 0);
        if (server.process > 0) return;
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        const int file = ::open(output.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
        ::dup2(file, STDOUT_FILENO);
        ::dup2(file, STDERR_FILENO);
        ::execv("/usr/bin/java", const_cast<char* const*>(arguments));
        ::_exit(127);
    }

    // A loopback address unique to this process, so that no other test takes a port before the server binds it.
    static std::string own_address() {
        const auto process = static_cast<std::uint32_t>(::getpid());
        return "127." + std::to_string(1 + (process >> 16) % 250) + "." + std::to_string((process >> 8) & 0xFF) + "." +
               std::to_string(process & 0xFF);
    }
    std::uint16_t free_port() const {
        const int socket = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        sockaddr_in address{};
        address.sin_family = AF_INET;
        MR_CHECK(::inet_pton(AF_INET, address_.c_str(), &address.sin_addr) == 1);
        socklen_t size = sizeof address;
        MR_CHECK(::bind(socket, reinterpret_cast<sockaddr*>(&address), size) == 0);
        MR_CHECK(::getsockname(socket, reinterpret_cast<sockaddr*>(&address), &size) == 0);
        ::close(socket);
        return ntohs(address.sin_port);
    }

    std::filesystem::path directory_;
    std::string address_;
    std::vector<Server> servers_;
    std::uint64_t epoch_ = 0;
};

// Reads the servers' transaction logs to find the true outcome of writes whose replies were lost.
// A file is a header of 16 bytes, then for each transaction: u64 checksum, u32 length, the transaction, 'B'.
// Big-endian.
class TransactionLog {
public:
    explicit TransactionLog(std::vector<std::filesystem::path> directories) : directories_{std::move(directories)} {}

    // The multi that set a session's slot to this nonce.
    std::optional<ChangeId> applied(Nonce nonce) { return committed(applied_, nonce.number()); }
    std::optional<ChangeId> ended(SessionId session) { return committed(ended_, session.number()); }

private:
    class Bytes {
    public:
        explicit Bytes(std::string_view bytes) : bytes_{bytes} {}
        std::uint64_t number(std::size_t bytes) {
            std::uint64_t value = 0;
            for (const char c : take(bytes)) value = (value << 8) | static_cast<unsigned char>(c);
            return value;
        }
        std::string_view buffer() { return take(number(4)); }
        std::string_view take(std::size_t bytes) {
            MR_CHECK(bytes <= bytes_.size());
            const std::string_view taken = bytes_.substr(0, bytes);
            bytes_.remove_prefix(bytes);
            return taken;
        }

    private:
        std::string_view bytes_;
    };

    // For each nonce or session: its transactions in order, and the servers that logged each.
    using Logged = std::map<std::uint64_t, std::map<ChangeId, std::set<std::size_t>>>;

    // A transaction is committed if a majority has logged it. Others may come from a deposed leader.
    std::optional<ChangeId> committed(const Logged& logged, std::uint64_t number) {
        for (std::size_t server = 0; server < directories_.size(); ++server) read(server);
        const auto found = logged.find(number);
        if (found == logged.end()) return std::nullopt;
        for (const auto& [id, servers] : found->second) {
            if (servers.size() * 2 > directories_.size()) return id;
        }
        return std::nullopt;
    }

    void read(std::size_t server) {
        const std::filesystem::path& directory = directories_[server];
        for (const auto& entry : std::filesystem::directory_iterator{directory}) {
            if (!entry.path().filename().string().starts_with("log.")) continue;
            std::size_t& at = read_.try_emplace(entry.path().string(), 16).first->second;
            std::ifstream file{entry.path(), std::ios::binary};
            file.seekg(static_cast<std::streamoff>(at));
            const std::string text{std::istreambuf_iterator<char>{file}, {}};
            std::size_t done = 0;
            while (done + 12 <= text.size()) {
                const std::size_t length = Bytes{std::string_view{text}.substr(done + 8, 4)}.number(4);
                // Stop at preallocated zeros, or at a transaction that is still being written.
                if (length == 0 || done + 12 + length + 1 > text.size() || text[done + 12 + length] != 'B') break;
                note(server, Bytes{std::string_view{text}.substr(done + 12, length)});
                done += 12 + length + 1;
            }
            at += done;
        }
    }

    void note(std::size_t server, Bytes transaction) {
        constexpr std::int32_t kCloseSession = -11, kMulti = 14, kSetData = 5;
        const std::uint64_t session = transaction.number(8);
        transaction.number(4);
        const ChangeId id{transaction.number(8)};
        transaction.number(8);
        const auto kind = static_cast<std::int32_t>(transaction.number(4));
        if (kind == kCloseSession) ended_[session][id].insert(server);
        if (kind != kMulti) return;
        for (std::uint64_t count = transaction.number(4); count > 0; --count) {
            const auto operation = static_cast<std::int32_t>(transaction.number(4));
            Bytes data{transaction.buffer()};
            if (operation != kSetData || data.buffer().find("/.mr/writes/") == std::string_view::npos) continue;
            applied_[std::strtoull(std::string{data.buffer()}.c_str(), nullptr, 16)][id].insert(server);
        }
    }

    const std::vector<std::filesystem::path> directories_;
    std::map<std::string, std::size_t> read_;  // bytes already read, by file
    Logged applied_;
    Logged ended_;
};

}  // namespace millrace::metadata
