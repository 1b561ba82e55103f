// The verb `waybill setup`. Given the URLs of a database and a destination, it inspects both and writes a configuration
// file.
//
// Each step of SetupJob::run() adds to `choices_`, from which the file is generated, and to `findings_`, which are
// printed. Nothing is written if a finding is an error.
//
// If a connector such as Debezium's sends the table's rows today, the relay takes over from it. Takeover says how:
// - `slot`: the connector stops, and the relay continues in its replication slot.
// - `overlap`: Waybill records where it starts, and the connector runs on until it has sent all that lies before.
// - `unknown`: the table is Debezium's, but MySQL does not show whether a connector reads it.

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/header_options.hpp"
#include "config/route_arguments.hpp"
#include "config/weak_security.hpp"
#include "core/internal/choice.hpp"
#include "core/internal/rule_values.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/store_url.hpp"
#include "features/health/finding_table.hpp"
#include "features/setup/setup_text.hpp"
#include "output/json_text.hpp"
#include "output/new_file.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "store/store_setup.hpp"
#include "verb.hpp"
#include "waybill/transports/connector_format.hpp"
#include "waybill/transports/survey.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kSetupExamples =
    R"(Looks at the database and at the destination, says what it has found, and writes a configuration for `init` and
`relay`. It changes neither the database nor the destination, and sends no event. Passwords and tokens go to a second
file, readable only by you, beside the configuration.

An existing outbox table is recognised by its columns. If there are several, choose one with table=NAME in the store's
URL. If waybill does not recognise your table, describe its columns in the [table] section of --config.

If a Debezium connector sends the table's rows, leave it running. The configuration then takes over from it, in its
message format, and the printed steps say when to stop it. Choose among several slots with slot=NAME in the store's URL.

Exit status: 0 the file is written, maybe with warnings; 1 the database can't be used; 2 wrong usage, a file to be
written exists (see --force), or you must choose among several outbox tables, slots or publications.

Examples:
  waybill setup --store sqlite:events.db --to stdout: -o first.toml
  waybill setup --store mysql://app@db.example/shop --to kafka://kafka.example:9092
  waybill setup --store postgres://app@db.example/shop --to 'https://billing.example/hook?code=abc'
  waybill setup --store sqlite:/var/lib/sensor/events.db --to mqtts://broker.example/readings)";

struct SetupOptions {
  std::vector<std::string> to;
  std::string config_path{kUsualConfig};
  std::string preset;
  bool force{false};
};

/// Returns the path of a file that goes with the configuration, such as waybill.env for waybill.toml.
std::string companion_file_path(const std::string& config, const char* ending) {
  constexpr std::string_view kToml = ".toml";
  return config.substr(0, config.size() - (config.ends_with(kToml) ? kToml.size() : 0)) + ending;
}

std::string absolute_path(const std::string& path) {
  std::string whole = std::filesystem::absolute(path).string();
  for (std::size_t at = 0; (at = whole.find("/./")) != std::string::npos;) whole.erase(at, 2);
  return whole;
}

/// Makes the paths in a URL absolute, because a service is started in another folder than this command. In an option
/// such as password_command, that is the program's name, if it has a slash.
std::string with_absolute_paths(const std::string& text) {
  Url url = Url::parse(text);
  if (url.scheme == "sqlite") url.path = absolute_path(url.path);
  for (auto& [option, value] : url.query) {
    const bool is_path = option.ends_with("_file") || option == "socket" || option == "tls_ca" ||
                         option == "passfile" || option == "sslcert" || option == "sslkey" ||
                         (option == "sslrootcert" && value != "system");
    if (is_path && !value.empty()) value = absolute_path(value);
    if (const std::size_t end = value.find(' '); option.ends_with("_command") && value.find('/') < end)
      value.replace(0, end, absolute_path(value.substr(0, end)));
  }
  return Url::parse(url.to_string()).to_string();
}

void require_may_write_file(const std::string& path, bool force) {
  std::error_code unknown;
  const std::filesystem::file_status status = std::filesystem::symlink_status(path, unknown);
  if (exists(status) && !is_regular_file(status))
    throw ConfigError("'" + path + "' is no plain file; name another with -o FILE");
  if (exists(status) && !force)
    throw ConfigError("'" + path + "' is there already; add --force to replace it, or name another with -o FILE");
  if (!is_writable_or_creatable(path))
    throw ConfigError("can't write '" + path + "': its folder must be there, and writable for this user");
}

class SetupJob {
 public:
  SetupJob(const SetupOptions& options, const Session& session)
      : options_(options), session_(session), env_path_(companion_file_path(options.config_path, ".env")) {}

  int run() {
    if (session_.common.store.empty() && session_.common.listed.empty())
      throw ConfigError(
          "no store is given; use --store URL, such as --store mysql://USER@HOST/DATABASE or --store sqlite:events.db");
    const Url store = session_.store_url();
    std::vector<RouteOptions> routes = parse_route_flags(options_.to, session_.transports);
    if (routes.empty())
      throw ConfigError("no destination is given; use --to URL, such as --to kafka://HOST or --to stdout:");
    if (options_.config_path.empty() || options_.config_path == "-")
      throw ConfigError("--out needs the name of a file");
    if (printable_line(options_.config_path) != options_.config_path)
      throw ConfigError("--out: the name must be printable UTF-8");
    require_may_write_file(options_.config_path, options_.force);
    inspect_database(store, detail::as_store_url(session_.common.store));
    inspect_destinations(std::move(routes));
    detect_connector_in_kafka(store);
    findings_.insert(findings_.begin(), choices_.database.findings.begin(), choices_.database.findings.end());
    choose_preset(store);
    warn_about_env_overrides();
    const bool can_work = std::none_of(findings_.begin(), findings_.end(),
                                       [](const Finding& one) { return one.level == Finding::Level::error; });
    if (can_work) write_files();
    session_.common.json ? print_json(can_work) : print_text(can_work);
    if (!can_work) session_.complain("setup", "no relay could work like this, so nothing was written");
    return can_work ? kDone : kFailed;
  }

 private:
  void inspect_database(const Url& store, const std::string& url) {
    DatabaseSurvey& database = choices_.database = survey_database(url, session_.common.table);
    database.url = with_absolute_paths(database.url);
    // The file may be meant for another machine, such as a device.
    if (store.scheme == "sqlite" && !is_writable_or_creatable(store.path))
      findings_.push_back({Finding::Level::warning, "rights", "this user can't write '" + store.path + "' here",
                           "where `init` runs, its folder must be there, and both writable"});
    if (!database.follows_log) return;
    // Events that are read from a log need a store of their own, which is a SQLite file beside the configuration.
    Url file;
    file.scheme = "sqlite";
    file.path = companion_file_path(options_.config_path, "-events.db");
    choices_.log_target_store_url = with_absolute_paths(file.to_string());
  }

  void inspect_destinations(std::vector<RouteOptions> routes) {
    OpenContext context;
    context.open_store = [this] { return session_.stores.open("memory:"); };
    for (RouteOptions& route : routes) {
      const DestinationSurvey destination = survey_destination(route.url, choices_.database.has_topic, context);
      route.url = with_absolute_paths(destination.url);
      findings_.insert(findings_.end(), destination.findings.begin(), destination.findings.end());
      for (Finding& finding : find_security_weaknesses(route.url)) findings_.push_back(std::move(finding));
    }
    arrange_routes(routes, {});
    choices_.routes = std::move(routes);
  }

  /// Reads the connector's last records in Kafka, and sets each route's URL to write the same format. If the database
  /// could not tell whether there is a connector, those records decide. The database is then inspected again with
  /// existing=skip, since the connector has sent the rows that are there.
  void detect_connector_in_kafka(const Url& store) {
    if (choices_.database.takeover == Takeover::none) return;
    std::vector<ConnectorFormat> formats;
    formats.reserve(choices_.routes.size());
    for (const RouteOptions& route : choices_.routes)
      formats.push_back(survey_connector_format(route.url, choices_.database.has_integer_key));
    if (choices_.database.takeover == Takeover::unknown) {
      if (std::ranges::none_of(formats, &ConnectorFormat::has_records)) return;
      const std::string url = detail::as_store_url(session_.common.store);
      inspect_database(store, url + (url.find('?') == std::string::npos ? "?" : "&") + "existing=skip");
    }
    for (std::size_t at = 0; at < formats.size(); ++at) {
      choices_.routes[at].url = formats[at].url;
      findings_.insert(findings_.end(), formats[at].findings.begin(), formats[at].findings.end());
    }
  }

  void choose_preset(const Url& store) {
    const auto is_mqtt = [](const RouteOptions& route) { return route.url.starts_with("mqtt"); };
    const bool is_file = store.scheme == "sqlite";
    const std::string* of_url = store.option("preset");
    const std::string& stored = choices_.database.preset;
    std::string& preset = choices_.preset = "production";
    std::string why = is_file ? "which is for a server (on a device, say --preset device)" : "which is for a server";
    if (!options_.preset.empty() || of_url != nullptr) {
      preset = detail::find_choice(options_.preset.empty() ? *of_url : options_.preset, kPresets);
      why = "as you have asked";
      choices_.names_preset = true;
    } else if (!stored.empty()) {
      preset = stored;
      why = "which the store has already";
    } else if (choices_.database.has_store) {
      preset.clear();
      findings_.push_back(
          {Finding::Level::ok, "preset", "none, so that no event of the existing table is deleted", {}});
      return;
    } else if (is_file && std::all_of(choices_.routes.begin(), choices_.routes.end(), is_mqtt)) {
      preset = "device";
      choices_.names_preset = true;
      why = "since SQLite to MQTT is what a device does (on a server, say --preset production)";
    }
    if (preset == "device" && !is_file) throw ConfigError("the preset device is for an SQLite store");
    findings_.push_back({Finding::Level::ok, "preset", preset + ", " + why, {}});
    set_url_option(choices_.database.url, "preset", "");
    // Say that a new preset will delete events, before the user runs `init`. It deletes none from an application's
    // table.
    const RuleSpec& purge = *detail::find_rule_spec("purge-after");
    if (preset != stored && (choices_.database.follows_log || !choices_.database.is_applications_table))
      findings_.push_back({Finding::Level::ok,
                           "retention",
                           "the store's finished events will be deleted after " +
                               std::string{preset == "device" ? purge.device : purge.production} +
                               "; `waybill rules` changes that",
                           {}});
  }

  void warn_about_env_overrides() {
    for (const std::string name : {"WAYBILL_STORE", "WAYBILL_TO"})
      if (const char* value = std::getenv(name.c_str()); value != nullptr && *value != '\0')
        findings_.push_back(
            {Finding::Level::warning, "environment", name + " is set, and wins over the file", "unset " + name});
  }

  void write_files() {
    choices_.env_file = std::filesystem::path{env_path_}.filename().string();
    const std::string text = generate_config_toml(choices_, secrets_);
    if (const std::string secrets = secrets_.env_file_text(); !secrets.empty()) {
      require_may_write_file(env_path_, options_.force);
      write_new_file(env_path_, secrets, 0600, options_.force);
    }
    write_new_file(options_.config_path, text, 0640, options_.force);
  }

  [[nodiscard]] std::vector<std::string> next_commands() const {
    const std::string file = shell_word((options_.config_path.starts_with('-') ? "./" : "") + options_.config_path);
    std::vector<std::string> commands{"waybill init -c " + file, "waybill relay -c " + file};
    // Waybill's start must be recorded while the connector still runs. For a log, the first read does that, so
    // `consume` comes in between. For polling, the trigger that `init` creates does it.
    if (choices_.database.takeover == Takeover::overlap && choices_.database.follows_log)
      commands.insert(commands.begin() + 1, "waybill consume -c " + file + " --drain");
    return commands;
  }

  /// Returns what the user has to do before the last of those commands.
  [[nodiscard]] std::vector<std::string> steps_before_relay() const {
    if (choices_.database.takeover == Takeover::slot)
      return {"Now stop the connector. Keep its slot: slot.drop.on.stop must not be true."};
    if (choices_.database.takeover != Takeover::overlap) return {};
    return {"Let the connector run until it has sent all that was written up to now. If it is off, start it again.",
            "Then stop the connector. The events in between arrive twice, with the same id."};
  }

  void print_text(bool is_written) const {
    print_table(findings_);
    if (!is_written) return;
    const std::string secrets =
        secrets_.names().empty() ? "" : ", and its secrets to " + env_path_ + ", which only you can read";
    print_line("\n" + printable_line("Wrote " + options_.config_path + secrets + ". Next:"));
    std::vector<std::string> steps = next_commands();
    for (const std::string& words : steps_before_relay()) steps.insert(steps.end() - 1, "# " + words);
    for (const std::string& step : steps) print_line("  " + step);
  }

  void print_json(bool is_written) const {
    nlohmann::ordered_json findings = nlohmann::ordered_json::array();
    for (const Finding& one : findings_)
      push_object(findings, {{"level", level_name(one.level)},
                             {"name", one.name},
                             {"detail", safe_text(one.detail)},
                             {"advice", one.advice}});
    const bool has_secrets = !secrets_.names().empty();
    print_json_line(object_text({{"written", is_written},
                                 {"file", options_.config_path},
                                 {"env_file", env_path_, has_secrets},
                                 {"variables", secrets_.names(), has_secrets},
                                 {"preset", choices_.preset},
                                 {"table", choices_.database.table_name},
                                 {"method", choices_.database.follows_log ? "log" : "poll"},
                                 {"reason", choices_.database.reason},
                                 {"findings", findings},
                                 {"next", next_commands(), is_written},
                                 {"before_relay", steps_before_relay(), is_written && !steps_before_relay().empty()}}));
  }

  const SetupOptions& options_;
  const Session& session_;
  const std::string env_path_;
  SetupChoices choices_;
  SecretVariables secrets_;
  std::vector<Finding> findings_;
};

}  // namespace

Action define_setup(CLI::App& app, Session& session) {
  const auto options = std::make_shared<SetupOptions>();
  add_list(app, "--to", options->to, "where events go, written as for `relay --to`; repeat for more routes")
      ->type_name("[PATTERN=]URL");
  add_choice(app, "--preset", options->preset, "NAME", std::string{kPresets},
             "production, or device; default: device for SQLite to MQTT, else production");
  ignore_global_settings(
      *app.add_option("-o,--out", options->config_path, "the file to write")->type_name("FILE")->capture_default_str());
  ignore_global_settings(*app.add_flag("--force", options->force,
                                       "overwrite the file of --out, and the file of passwords and tokens beside it"));
  app.footer(kSetupExamples);
  return [options, &session] { return SetupJob{*options, session}.run(); };
}

}  // namespace waybill::cli
