// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/secrets_command.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include <CLI/CLI.hpp>

#include "cli/settings_options.h"
#include "common/auth/users.h"
#include "common/base/text_file.h"
#include "server/os/clocks.h"
#include "server/os/files.h"
#include "server/os/secret_files.h"
#include "server/security/first_secrets.h"
#include "server/security/server_certificate.h"
#include "server/settings/security_settings.h"
#include "server/settings/users_file_settings.h"

namespace millrace::cli {
namespace {

using server::secrets::path_in;
using server::secrets::Readers;

struct IssueSettings : server::UsersFileSettings {
    config::Setting<std::string> node_names{*this,
                                            "tls-node-names",
                                            std::string{server::secrets::kNodeName},
                                            "The servers' setting; a node gets the first name, and no user gets any",
                                            {.placeholder = "NAMES", .allow_empty = false}};
};

struct IssueRequest {
    IssueSettings settings;
    std::optional<std::string> hosts;
    std::optional<std::string> user;
    std::string out;
    int days = 365;
};

struct IssuedFile {
    std::string_view name;
    std::string contents;
    Readers readers = Readers::kOwner;
};

WallTime secrets_now() { return WallTime{std::chrono::milliseconds{unix_now_ms()}}; }

int init_secrets(const CommandLine& line, const std::string& directory) {
    if (directory.empty()) return fail_usage(line, {ErrorCode::kInvalidArgument, "DIR is empty"});
    const auto made =
        server::secrets::make_missing(directory, {.zookeeper_password = true, .restores_admin = true}, secrets_now());
    if (!made) return fail(line, made.error());
    if (made->empty()) return report_done(line, "'" + directory + "' has its secrets already; nothing has changed");
    std::string names;
    for (const std::string& name : *made) names += (names.empty() ? "" : ", ") + name;
    std::string text = "made " + names + " in '" + directory + "'";
    if (std::ranges::count(*made, server::secrets::kUsers) > 0) {
        text += "\nThe user admin has the password in admin.password. Act as admin with --profile " +
                path_in(directory, server::secrets::kAdminProfile);
    }
    return report_done(line, text);
}

Result<tls::CertificateRequest> certificate_request(const IssueRequest& request) {
    const auto wrong = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
    if (request.hosts.has_value() == request.user.has_value()) return wrong("give either --node HOSTS or --user NAME");
    if (request.out.empty()) return wrong("--out is empty");
    const std::vector<std::string> nodes = server::split_names(*request.settings.node_names);
    if (nodes.empty()) return wrong(request.settings.node_names.culprit() + " names no node");
    const std::chrono::hours life{24 * request.days};
    if (request.hosts) {
        const std::vector<std::string> hosts = server::split_names(*request.hosts);
        if (hosts.empty()) return wrong("--node needs the names or addresses of the machine");
        return tls::CertificateRequest{tls::Role::kServer, nodes.front(), server::with_loopback(hosts), life};
    }
    MR_TRY_VOID(auth::check_login_name(*request.user));
    if (*request.user == server::secrets::kNodeName || std::ranges::count(nodes, *request.user) > 0) {
        return wrong("the name '" + *request.user + "' marks the certificates of nodes. Choose another user name");
    }
    return tls::CertificateRequest{tls::Role::kClient, *request.user, {}, life};
}

// Returns what the output directory gets, with the certificate last.
Result<std::vector<IssuedFile>> issue_files(const IssueRequest& request, const std::string& directory,
                                            const tls::CertificateRequest& wanted) {
    MR_TRY(const std::string authority, load_text_file(path_in(directory, server::secrets::kCa)));
    Result<std::string> key = load_text_file(path_in(directory, server::secrets::kCaKey));
    if (!key) return std::move(key).error().while_doing("only the directory with ca.key can issue certificates");
    MR_TRY(const tls::KeyPair issued, tls::issue({authority, *key}, wanted, secrets_now()));
    std::vector<IssuedFile> files{{server::secrets::kCa, authority, Readers::kEverybody}};
    if (request.user) {
        files.push_back({"profile", "tls-ca = ca.pem\ntls-cert = client.pem\ntls-key = client.key\n"});
        files.push_back({"client.key", issued.key});
        files.push_back({"client.pem", issued.certificate, Readers::kEverybody});
        return files;
    }
    MR_TRY(const std::string users, request.settings.users_path());
    for (const auto& [name, path] :
         {std::pair{server::secrets::kUsers, users},
          std::pair{server::secrets::kTokenKey, path_in(directory, server::secrets::kTokenKey)},
          std::pair{server::secrets::kUsersKey, path_in(directory, server::secrets::kUsersKey)},
          std::pair{server::secrets::kZooKeeperPassword, path_in(directory, server::secrets::kZooKeeperPassword)}}) {
        // Servers that use only TLS have none of these files.
        if (!server::secrets::exists(path)) continue;
        MR_TRY(std::string contents, read_small_file(path));
        files.push_back({name, std::move(contents)});
    }
    files.push_back({server::secrets::kNodeKey, issued.key});
    files.push_back({server::secrets::kNode, issued.certificate, Readers::kEverybody});
    return files;
}

Result<void> write_issued(const std::string& directory, const std::vector<IssuedFile>& files) {
    MR_TRY_VOID(server::secrets::make_private_directory(directory));
    MR_TRY(const Descriptor locked, server::secrets::lock(directory));
    for (const IssuedFile& file : files) {
        const std::string path = path_in(directory, file.name);
        if (!server::secrets::exists(path)) continue;
        return Error{ErrorCode::kAlreadyExists, "'" + path + "' exists already. Name a new directory with --out"};
    }
    for (const IssuedFile& file : files)
        MR_TRY_VOID(server::secrets::create(directory, file.name, file.contents, file.readers));
    return ok();
}

int issue_certificate(const CommandLine& line, const IssueRequest& request) {
    const Result<std::string> directory = request.settings.secrets_path();
    if (!directory) return fail_usage(line, directory.error());
    const Result<tls::CertificateRequest> wanted = certificate_request(request);
    if (!wanted) return fail_usage(line, wanted.error());
    const Result<std::vector<IssuedFile>> files = issue_files(request, *directory, *wanted);
    if (!files) return fail(line, files.error());
    const Result<tls::CertificateFacts> facts = tls::describe(files->back().contents);
    if (!facts) return fail(line, facts.error());
    if (const Result<void> written = write_issued(request.out, *files); !written) return fail(line, written.error());
    const std::string next = request.user ? "Add the user with 'millrace user add'; it then connects with --profile " +
                                                path_in(request.out, "profile")
                                          : "Copy the directory to the machine, and name it there with --secrets-dir";
    return report_done(line, "issued '" + path_in(request.out, files->back().name) + "', valid until " +
                                 tls::date_text(facts->not_after) + "\n" + next);
}

void add_secrets_init(CLI::App& parent, CommandLine& line) {
    const auto directory = std::make_shared<std::string>();
    CLI::App* command =
        parent.add_subcommand("init", "Make an authority, a token key, the user admin and a password for ZooKeeper");
    command->add_option("DIR", *directory, "The secrets directory; created if it does not exist")->required();
    command->footer(
        "Makes only the files that are missing, and prints no secret. A server with --security on makes all but\n"
        "zookeeper.password at its first start. docs/operate/certificates.md has the steps for several machines.\n"
        "Examples:\n"
        "  millrace secrets init ./secrets");
    command->callback([&line, directory] {
        line.settings = nullptr;
        line.action = [&line, directory] { return init_secrets(line, *directory); };
    });
}

void add_secrets_issue(CLI::App& parent, CommandLine& line) {
    const auto request = std::make_shared<IssueRequest>();
    CLI::App* command = parent.add_subcommand("issue", "Issue a certificate for a server's machine or for a user");
    add_text_option(*command, "--node", request->hosts, "The machine's names and addresses, separated by commas")
        ->type_name("HOSTS");
    add_text_option(*command, "--user", request->user, "The user whom the certificate identifies")->type_name("NAME");
    command->add_option("--out", request->out, "A new directory for the files")
        ->transform(with_home)
        ->type_name("DIR")
        ->required();
    command->add_option("--days", request->days, "How long the certificate is valid")
        ->check(CLI::Range(1, 3650))
        ->capture_default_str();
    for (const config::SettingBase* setting : request->settings.all()) add_setting_flag(*command, line, *setting);
    command->footer(
        "With --node, the new directory is a complete secrets-dir for that machine: it has the certificate, and\n"
        "copies of all that a server needs, but not ca.key. With --user, it has the certificate and a profile.\n"
        "Examples:\n"
        "  millrace secrets issue --secrets-dir ./secrets --node node1.example.org,10.0.0.1 --out ./node1\n"
        "  millrace secrets issue --secrets-dir ./secrets --user ann --out ./ann --days 90");
    command->callback([&line, request] {
        line.settings = &request->settings;
        line.action = [&line, request] { return issue_certificate(line, *request); };
    });
}

}  // namespace

void add_secrets_commands(CLI::App& root, CommandLine& line) {
    CLI::App* secrets = root.add_subcommand("secrets", "Make keys and certificates for servers and users");
    secrets->require_subcommand(1);
    add_secrets_init(*secrets, line);
    add_secrets_issue(*secrets, line);
}

}  // namespace millrace::cli
