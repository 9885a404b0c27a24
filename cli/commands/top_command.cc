// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/top_command.h"

#include <algorithm>
#include <set>

#include <CLI/CLI.hpp>

#include "cli/controller_call.h"
#include "cli/render/top_view.h"
#include "cli/terminal.h"
#include "client/control/controller_client.h"
#include "common/runtime/gate.h"
#include "server/frontend/kafka_groups.h"
#include "server/os/clocks.h"
#include "server/os/files.h"
#include "server/os/output.h"
#include "server/os/signals.h"

namespace millrace::cli {
namespace {

// Listing the groups of a scope lists all its streams, which costs too much for every second.
constexpr std::chrono::seconds kListGroupsEvery{10};

struct TopArguments {
    std::uint32_t interval_seconds = 1;
    std::uint64_t count = 0;  // 0 means no end
    std::size_t rows = 0;     // 0 means the default
};

// A user sees only what the rules allow, and anything may be deleted between two calls.
bool is_hidden_or_gone(const Error& error) {
    return error.is(ErrorCode::kPermissionDenied) || error.is(ErrorCode::kNotFound);
}

Result<std::set<GroupName>> list_all_groups(Client& client) {
    std::set<GroupName> all;
    MR_TRY(const std::vector<std::string> scopes, client.streams().list_scopes());
    for (const std::string& scope : scopes) {
        if (scope.starts_with('_')) continue;  // the server's own scopes
        const Result<std::vector<std::string>> names = client.groups().list(scope);
        if (!names && is_hidden_or_gone(names.error())) continue;
        MR_TRY_VOID(names);
        for (const std::string& name : *names) all.insert({scope, name});
    }
    return all;
}

class Top {
public:
    Top(const CommandLine& line, TopArguments arguments, Runtime runtime, client::ControllerClient& controllers,
        Client& client)
        : line_{line},
          arguments_{arguments},
          interval_{arguments.interval_seconds},
          redraws_{is_terminal(kStandardOutput) && !line.json() && arguments.count != 1},
          runtime_{runtime},
          controllers_{controllers},
          client_{client} {}

    // Returns the exit code. The questions to the groups are still under way then.
    Task<int> run() {
        co_await ask_controller();
        // Later failures appear in the picture, so that the command outlasts a restart of the server.
        if (!view_.rates) co_return fail(line_, view_.rates.error());
        if (redraws_ && begin_reading_keys()) background_.spawn(runtime_.executor, [this] { return exit_on_q(); });
        background_.spawn(runtime_.executor, [this] { return follow_groups(); });
        // A person can watch the groups appear, but a script needs them in its first picture.
        const std::chrono::nanoseconds patience = redraws_ ? std::chrono::milliseconds{300} : *line_.client.timeout;
        co_await groups_asked_.wait_until(runtime_.clock, runtime_.clock.now() + patience);
        for (std::uint64_t shown = 1;; ++shown) {
            if (const Result<void> written = write_all(kStandardOutput, picture(shown == 1)); !written)
                co_return written.error().is(ErrorCode::kClosed) ? kFailed : fail(line_, written.error());
            if (shown == arguments_.count) co_return kDone;
            co_await sleep_until(runtime_.clock, asked_ + interval_);
            co_await ask_controller();
        }
    }

private:
    Task<void> exit_on_q() {
        while (typed_keys().find_first_of("qQ") == std::string::npos)
            co_await sleep_for(runtime_.clock, std::chrono::milliseconds{100});
        restore_terminal();
        exit_at_once(kDone);
    }

    Task<void> ask_controller() {
        asked_ = runtime_.clock.now();
        const Result<std::string> rates =
            co_await controllers_.call(std::string{proto::kRatesMethod}, encode(cluster::RatesRequest{}));
        view_.rates = rates ? cluster::decode_rates(*rates) : rates.error();
        if (!rates && rates.error().is(ErrorCode::kUnsupported))
            view_.rates = Error{ErrorCode::kUnsupported,
                                "the controller reports no rates: it is an older Millrace, or another program"};
        // A second call would only wait for the same timeout.
        Result<std::string> status = rates;
        if (rates) status = co_await controllers_.call(std::string{proto::kStatusMethod}, "");
        view_.status = status ? cluster::decode_status(*status) : status.error();
        view_.time = Instant{std::chrono::milliseconds{unix_now_ms()}};
    }

    // Runs beside the refreshes, because each group takes several round trips.
    Task<void> follow_groups() {
        Result<std::set<GroupName>> names = std::set<GroupName>{};
        MonotonicTime list_at = runtime_.clock.now();
        while (true) {
            const MonotonicTime began = runtime_.clock.now();
            if (!names || began >= list_at) {
                names = co_await run_blocking(runtime_.blocking, [this] { return list_all_groups(client_); });
                list_at = runtime_.clock.now() + kListGroupsEvery;
            }
            if (names) {
                std::erase_if(view_.groups, [&](const auto& one) { return !names->contains(one.first); });
                view_.groups_error = co_await ask_groups(*names);
            } else {
                view_.groups_error = names.error();
            }
            if (names) co_await ask_kafka_groups();
            view_.groups_complete = true;
            groups_asked_.notify_all();
            // With many groups, rest as long as the questions took, so that watching does not load the server.
            const auto took = runtime_.clock.now() - began;
            co_await sleep_for(runtime_.clock, std::max<std::chrono::nanoseconds>(interval_ - took, took));
        }
    }

    Task<void> ask_kafka_groups() {
        const Result<records::KafkaGroups> list = co_await server::ask_kafka_groups(controllers_, {});
        view_.kafka_groups = list ? *list : records::KafkaGroups{};
        if (!list) view_.kafka_groups.add_troubles(list.error().detail());
        server::sort_by_lag(view_.kafka_groups);
    }

    // Returns the first error. A group that fails leaves the picture, because its old lag would look current.
    Task<std::optional<Error>> ask_groups(const std::set<GroupName>& names) {
        std::optional<Error> failed;
        for (const GroupName& name : names) {
            const Result<GroupDescription> group =
                co_await run_blocking(runtime_.blocking, [this, name] { return client_.groups().describe(name); });
            if (group) {
                view_.groups[name] = {group->readers.size(), group->unread_bytes,
                                      std::ranges::any_of(group->streams, &GroupDescription::Stream::deleted)};
                continue;
            }
            view_.groups.erase(name);
            if (!failed && !is_hidden_or_gone(group.error())) view_.groups_error = failed = group.error();
        }
        co_return failed;
    }

    std::string picture(bool is_first) const {
        const std::size_t rows = arguments_.rows > 0 ? arguments_.rows : redraws_ ? 1000 : 20;
        if (line_.json()) return top_as_json(view_, rows) + "\n";
        if (!redraws_) return (is_first ? "" : "\n") + draw_top(view_, {.rows = rows});
        // The last line and column stay empty, or the terminal would scroll or wrap.
        const TerminalSize size = terminal_size(kStandardOutput);
        const TopFrame frame{rows, std::max<std::size_t>(size.columns, 2) - 1, std::max<std::size_t>(size.lines, 2) - 1,
                             true};
        // Overwriting the old picture does not flicker.
        std::string text = is_first ? "\x1b[H\x1b[2J" : "\x1b[H";
        for (const char letter : draw_top(view_, frame)) text += letter == '\n' ? "\x1b[K\n" : std::string(1, letter);
        return text + "\x1b[J";
    }

    const CommandLine& line_;
    const TopArguments arguments_;
    const std::chrono::seconds interval_;
    const bool redraws_;
    Runtime runtime_;
    client::ControllerClient& controllers_;
    Client& client_;
    TopView view_;
    MonotonicTime asked_{};
    Signal groups_asked_;
    Gate background_;
};

int run_top(const CommandLine& line, const TopArguments& arguments) {
    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    const Result<void> begun =
        with_controllers(line, [&](Runtime runtime, client::ControllerClient& controllers) -> Task<void> {
            Top top{line, arguments, runtime, controllers, **client};
            // A question to a group may wait for a server that is down. The command only reads, so it need not wait.
            const int code = co_await top.run();
            restore_terminal();
            exit_at_once(code);
        });
    return fail(line, begun.error());
}

}  // namespace

void add_top_command(CLI::App& root, CommandLine& line) {
    const auto arguments = std::make_shared<TopArguments>();
    CLI::App* command = root.add_subcommand("top", "Watch the nodes, the busiest streams and the lag of reader groups");
    command->add_option("--interval-seconds", arguments->interval_seconds, "Time between two refreshes")
        ->check(CLI::Range(1, 3600))
        ->capture_default_str();
    command
        ->add_option("-n,--count", arguments->count,
                     "Stop after this many refreshes; by default, run until q or Ctrl-C")
        ->check(CLI::Range(1, 1'000'000'000));
    command
        ->add_option("--rows", arguments->rows,
                     "Show at most this many streams and groups; by default, what fits the terminal, or 20")
        ->check(CLI::Range(1, 100'000));
    add_client_options(*command, line);
    command->footer(
        "On a terminal, each picture replaces the last one. Into a pipe or a file, the pictures follow each other,\n"
        "and --output json prints one line for each. The command shows only what your user may read.\n"
        "Examples:\n"
        "  millrace top\n"
        "  millrace top --count 1 --output json");
    command->callback([&line, arguments] { line.action = [&line, arguments] { return run_top(line, *arguments); }; });
}

}  // namespace millrace::cli
