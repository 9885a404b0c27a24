// SPDX-License-Identifier: Apache-2.0
//
// millrace table create|put|get|remove|list|load|describe|delete
#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/commands/confirmation.h"
#include "cli/commands/listing.h"
#include "cli/input/table_input.h"
#include "cli/render/table_entries.h"
#include "cli/render/text_table.h"
#include "common/base/text.h"
#include "server/frontend/json_text.h"
#include "server/frontend/previews.h"
#include "server/os/files.h"
#include "server/os/output.h"

namespace millrace::cli {
namespace {

struct TableArguments {
    std::string table;
    ListWords list;  // `table list` keeps its argument here
    TableConfig config;
    TableKey key;
    std::optional<std::string> value;
    std::optional<std::string> file;
    std::optional<std::string> if_version;
    std::optional<RowFormat> row_format;
    TableScan scan;
    bool if_not_exists = false;
    bool hex = false;
    bool raw = false;
    Confirmation confirmation;
};

// Each action returns an exit code or an error.
class TableCommand {
public:
    using Action = Result<int> (TableCommand::*)();

    TableCommand(const CommandLine& line, TableArguments arguments)
        : line_{line}, arguments_{std::move(arguments)}, format_{.hex = arguments_.hex} {}

    int run(Action action) {
        if (action == &TableCommand::list) {
            arguments_.table = arguments_.list.scope.value_or("");
            if (names_scope() && arguments_.list.wants_details(line_))
                return list_tables_in_detail(line_, arguments_.list);
        }
        if (const auto parsed = parse_arguments(action); !parsed) return fail_usage(line_, parsed.error());
        const Result<int> code = (this->*action)();
        if (code) return *code;
        // Print no error if the next program, such as `head`, closed the pipe.
        return code.error().is(ErrorCode::kClosed) && output_failed_ ? kFailed : fail(line_, code.error());
    }

    Result<int> create() {
        MR_TRY(const bool created, client_->tables().create(name_, arguments_.config));
        if (!created && !arguments_.if_not_exists)
            return Error{ErrorCode::kAlreadyExists, subject() + " exists already"};
        return confirm("created", created, subject() + (created ? " created" : " exists already"));
    }

    Result<int> put() {
        MR_TRY_VOID(open());
        std::string value = arguments_.value.value_or("");
        if (arguments_.file) {
            MR_TRY(value, read_table_value(*arguments_.file));
        }
        const auto version = table_->put(arguments_.key, value, expected_);
        if (!version && version.error().is(ErrorCode::kVersionMismatch) && arguments_.if_not_exists) {
            return Error{ErrorCode::kAlreadyExists, subject() + " already has " + key_subject()};
        }
        if (!version) return version.error();
        return confirm("version", version->to_string(), key_subject() + " stored with version " + version->to_string());
    }

    Result<int> get() {
        MR_TRY_VOID(open());
        MR_TRY(const auto entry, table_->get(arguments_.key));
        if (!entry) return Error{ErrorCode::kNotFound, subject() + " has no " + key_subject()};
        if (line_.json()) return print(entry_json(*entry, style()) + "\n");
        return print((format_.hex ? format_.field(entry->value) : entry->value) + (arguments_.raw ? "" : "\n"));
    }

    Result<int> remove() {
        MR_TRY_VOID(open());
        MR_TRY_VOID(table_->remove(arguments_.key, expected_));
        return confirm("removed", true, key_subject() + " removed");
    }

    Result<int> list() {
        if (!name_.table.empty()) return list_entries();
        MR_TRY(const auto names, client_->tables().list(name_.scope));
        if (line_.json()) return print(server::json_text({{"scope", name_.scope}, {"tables", names}}) + "\n");
        return print(names.empty() ? "" : join(names, "\n") + "\n");
    }

    Result<int> load() {
        MR_TRY_VOID(open());
        MR_TRY(const LoadedRows loaded,
               load_table_rows(*table_, format_, arguments_.row_format, arguments_.file.value_or("-")));
        if (!loaded.remark.empty()) remark(line_, loaded.remark);
        const std::uint64_t count = loaded.count;
        return confirm("stored", count, with_commas(count) + " " + plural(count, "entry", "entries") + " stored");
    }

    Result<int> describe() {
        MR_TRY_VOID(open());
        MR_TRY(const std::uint64_t entries, table_->size());
        const auto [partitions, primary, secondary] = table_->config();
        nlohmann::ordered_json json{{"table", name_.to_string()},
                                    {"partitions", partitions},
                                    {"key_bytes", primary},
                                    {"secondary_key_bytes", secondary},
                                    {"entries", entries}};
        std::vector<std::vector<std::string>> rows{{"table", name_.to_string()},
                                                   {"partitions", std::to_string(partitions)},
                                                   {"key bytes", std::to_string(primary)},
                                                   {"secondary key bytes", std::to_string(secondary)},
                                                   {"entries", with_commas(entries)}};
        if (const std::string group = table_->group().value_or(""); !group.empty()) {
            json["group"] = group;
            rows.push_back({"states of group", group});
        }
        return print((line_.json() ? server::json_text(json) : format_table(rows)) + "\n");
    }

    Result<int> delete_table() {
        const auto remove = [this](Review& review) { return await(review, server::delete_table(review, name_)); };
        if (const auto code = confirm_change(line_, *client_, arguments_.confirmation, remove)) return *code;
        return confirm("deleted", true, subject() + " deleted");
    }

private:
    bool names_scope() const {
        const TableScan& scan = arguments_.scan;
        const bool selects = scan.primary || scan.from || scan.to || !scan.prefix.empty() || scan.keys_only;
        return !selects && arguments_.table.find('/') == std::string::npos;
    }

    // Reports every mistake that can be detected without a server.
    Result<void> parse_arguments(Action action) {
        TableScan& scan = arguments_.scan;
        if (action == &TableCommand::list && names_scope()) {
            name_.scope = arguments_.table;
            MR_TRY_VOID(check_user_name("scope", name_.scope));
        } else {
            MR_TRY(name_, TableName::parse(arguments_.table));
        }
        MR_TRY_VOID(arguments_.config.check());
        if (action == &TableCommand::put && arguments_.value.has_value() == arguments_.file.has_value()) {
            return Error{ErrorCode::kInvalidArgument, "give either VALUE or --file; '--file -' reads standard input"};
        }
        std::vector<std::string*> texts{&arguments_.key.primary, &arguments_.key.secondary, &scan.prefix};
        for (auto* const text : {&arguments_.value, &scan.primary, &scan.from, &scan.to}) {
            if (*text) texts.push_back(&**text);
        }
        for (std::string* const text : texts) {
            MR_TRY(*text, format_.parse_argument(*text));
        }
        if (arguments_.if_not_exists) expected_ = TableVersion::absent();
        if (arguments_.if_version) {
            MR_TRY(expected_, TableVersion::parse(*arguments_.if_version));
        }
        MR_TRY(client_, connect(line_));
        return ok();
    }

    Result<void> open() {
        const auto timeout = std::chrono::ceil<std::chrono::milliseconds>(*line_.client.timeout);
        MR_TRY(table_, client_->tables().open(name_, {.timeout = timeout}));
        format_.with_secondary = table_->config().secondary_key_bytes > 0;
        format_.is_padded = !table_->group();
        return ok();
    }

    Result<int> list_entries() {
        MR_TRY_VOID(open());
        MR_TRY(const auto entries, table_->scan(arguments_.scan));
        const auto show = [this](const std::string& text) { return print(text); };
        return print_entries(*entries, style(), show);
    }

    EntryStyle style() const { return {format_, line_.json(), arguments_.scan.keys_only}; }

    Result<int> print(const std::string& text) {
        const auto written = write_all(kStandardOutput, text);
        output_failed_ = !written;
        if (!written) return written.error();
        return kDone;
    }

    int confirm(const char* field, const nlohmann::ordered_json& value, const std::string& sentence) const {
        return report_done(line_,
                           line_.json() ? server::json_text({{"table", name_.to_string()}, {field, value}}) : sentence);
    }

    std::string subject() const { return "table " + name_.to_string(); }
    std::string key_subject() const {
        const std::string primary = "key '" + format_.field(arguments_.key.primary) + "'";
        return format_.with_secondary ? primary + " (secondary '" + format_.field(arguments_.key.secondary) + "')"
                                      : primary;
    }

    const CommandLine& line_;
    TableArguments arguments_;
    TableText format_;
    TableName name_;
    TableVersion expected_;
    bool output_failed_ = false;
    std::unique_ptr<Client> client_;
    std::unique_ptr<Table> table_;
};

void add_table_hex_flag(CLI::App& command, TableArguments& arguments) {
    command.add_flag("--hex", arguments.hex, "Keys and values are hexadecimal digits instead of text");
}

void add_table_key_options(CLI::App& command, TableArguments& arguments) {
    command.add_option("KEY", arguments.key.primary, "The key")->required();
    command.add_option("--secondary", arguments.key.secondary, "The secondary key, if the table has one")
        ->type_name("KEY");
    add_table_hex_flag(command, arguments);
}

CLI::Option* add_table_version_option(CLI::App& command, TableArguments& arguments) {
    return add_text_option(command, "--if-version", arguments.if_version, "Fail unless the entry has this version")
        ->type_name("VERSION");
}

void add_table_create_options(CLI::App& command, TableArguments& arguments) {
    const auto add = [&](const char* name, int& number, const char* about) {
        command.add_option(name, number, about)->type_name("N")->capture_default_str();
    };
    add("--partitions", arguments.config.partitions, "Number of partitions, 1 to 4096");
    add("--key-bytes", arguments.config.primary_key_bytes, "Length of the longest key");
    add("--secondary-key-bytes", arguments.config.secondary_key_bytes,
        "Length of the longest secondary key; at most 256 together with --key-bytes");
    command.add_flag("--if-not-exists", arguments.if_not_exists,
                     "Succeed if the table already exists, and leave it unchanged");
}

void add_table_scan_options(CLI::App& command, TableScan& scan) {
    command.add_option("--prefix", scan.prefix, "List only keys that start with this text")->type_name("TEXT");
    add_text_option(command, "--from", scan.from, "The lowest key to list")->type_name("KEY");
    add_text_option(command, "--to", scan.to, "The highest key to list")->type_name("KEY");
    add_text_option(command, "--key", scan.primary,
                    "List only this key; --prefix, --from and --to then select its secondary keys")
        ->type_name("KEY");
    command.add_flag("--keys-only", scan.keys_only, "Leave out the values");
}

}  // namespace

void add_table_commands(CLI::App& root, CommandLine& line) {
    CLI::App* table = root.add_subcommand("table", "Create, update, read and delete key-value tables");
    table->require_subcommand(1);
    const auto arguments = std::make_shared<TableArguments>();
    const auto add = [&](const char* name, TableCommand::Action action, const char* about,
                         const char* footer) -> CLI::App& {
        CLI::App& command = *table->add_subcommand(name, about)->footer(footer);
        if (action != &TableCommand::list) command.add_option("SCOPE/TABLE", arguments->table, "The table")->required();
        add_client_options(command, line);
        const auto act = [&line, arguments, action] { return TableCommand{line, *arguments}.run(action); };
        return *command.callback([&line, act] { line.action = act; });
    };

    CLI::App& create = add("create", &TableCommand::create, "Create a table",
                           "Partitions and key lengths cannot change later.\n"
                           "Examples:\n"
                           "  millrace table create shop/prices\n"
                           "  millrace table create shop/orders --key-bytes 16 --secondary-key-bytes 10");
    add_table_create_options(create, *arguments);

    CLI::App& put = add("put", &TableCommand::put, "Store a value under a key and print its version",
                        "Examples:\n"
                        "  millrace table put shop/prices apple 0.50\n"
                        "  millrace table put shop/prices apple 0.55 --if-version 3:1042\n"
                        "  millrace table put shop/images apple --file apple.png");
    add_table_key_options(put, *arguments);
    add_text_option(put, "VALUE", arguments->value, "The value, up to 1,040,384 bytes");
    add_text_option(put, "--file", arguments->file, "Store this file's bytes; - is standard input")->type_name("FILE");
    CLI::Option* const if_version = add_table_version_option(put, *arguments);
    put.add_flag("--if-absent", arguments->if_not_exists, "Fail if the key exists")->excludes(if_version);

    CLI::App& get = add("get", &TableCommand::get, "Print the value of a key; fail if the key does not exist",
                        "Examples:\n"
                        "  millrace table get shop/prices apple\n"
                        "  millrace table get shop/prices apple --output json | jq -r .version\n"
                        "  millrace table get shop/images apple --raw > apple.png");
    add_table_key_options(get, *arguments);
    get.add_flag("--raw", arguments->raw, "Print no newline after the value");

    CLI::App& remove = add("remove", &TableCommand::remove, "Remove a key if it exists",
                           "Examples:\n  millrace table remove shop/prices apple");
    add_table_key_options(remove, *arguments);
    add_table_version_option(remove, *arguments);

    CLI::App& list =
        add("list", &TableCommand::list, "List the entries of a table in key order, or the tables of a scope",
            "Each entry is one line: in the format that 'millrace table load' reads, or a JSON object.\n"
            "Examples:\n"
            "  millrace table list shop\n"
            "  millrace table list shop/prices --prefix app\n"
            "  millrace table list shop/orders --key alice --from 2026-12-01");
    add_text_option(list, "SCOPE/TABLE", arguments->list.scope, "The table, or only a scope; without it, all tables");
    add_long_flag(list, arguments->list);
    add_table_scan_options(list, arguments->scan);
    add_table_hex_flag(list, *arguments);

    CLI::App& load =
        add("load", &TableCommand::load, "Store one entry for each line of the input",
            "Tabs separate the key, the secondary key if the table has one, and the value.\n"
            "Without --format, the command finds out what quotes and backslashes mean, and stops at a line that is\n"
            "ambiguous. In a line with the last column #escaped, as 'millrace table list' prints it, and with\n"
            "--format escaped, the escapes \\t, \\n, \\r, \\\\ and \\xNN stand for bytes.\n"
            "Examples:\n"
            "  millrace table load shop/prices prices.tsv\n"
            "  millrace table list shop/prices | millrace table load shop/copy");
    add_text_option(load, "FILE", arguments->file, "The input; standard input by default")->type_name("FILE");
    const auto choose = [arguments](const std::string& name) {
        arguments->row_format = name == "escaped"  ? RowFormat::kEscaped
                                : name == "quoted" ? RowFormat::kQuoted
                                                   : RowFormat::kPlain;
    };
    load.add_option_function<std::string>("--format", choose,
                                          "escaped: backslashes start escapes. quoted: cells may be in quotes, as "
                                          "spreadsheets save them. plain: both are text")
        ->check(CLI::IsMember({"escaped", "quoted", "plain"}).description(""))
        ->type_name("escaped|quoted|plain");
    add_table_hex_flag(load, *arguments);

    add("describe", &TableCommand::describe, "Show a table's configuration and its number of entries",
        "Examples:\n  millrace table describe shop/prices");
    CLI::App& drop = add("delete", &TableCommand::delete_table, "Delete a table with all its entries",
                         "Examples:\n  millrace table delete shop/prices");
    add_confirmation_options(drop, arguments->confirmation);
}

}  // namespace millrace::cli
