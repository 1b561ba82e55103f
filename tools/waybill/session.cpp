#include "session.hpp"

#include <CLI/CLI.hpp>
#include <array>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "otlp/tracing.hpp"
#include "text.hpp"
#include "waybill/quoting.hpp"
#include "waybill/redaction.hpp"

namespace waybill::cli {
namespace {

/// By LogLevel.
constexpr std::array<std::string_view, 3> kLogLevelNames{"info", "warning", "error"};

std::string json_line(std::string_view level, std::string_view message) {
  const nlohmann::ordered_json object{
      {"time", format_time(SystemClock{}.now())}, {"level", level}, {"message", without_secrets(message)}};
  return printable_json(object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)) + "\n";
}

std::string text_line(std::string_view level, std::string_view message) {
  return format_time(SystemClock{}.now()) + " " + std::string{level} + " " + safe_text(message) + "\n";
}

/// In one call, so that the lines of threads do not mix.
void write_log_line(bool json, std::string_view level, std::string_view message) {
  std::fputs((json ? json_line : text_line)(level, message).c_str(), stderr);
}

}  // namespace

Session::Session() {
  register_builtin_backends(stores);
  register_builtin_transports(transports);
}

void Session::add_common_options(CLI::App& app) {
  app.add_option("--store", common.store, "the store: sqlite:PATH, mysql://USER@HOST/DATABASE (see `waybill urls`)")
      ->type_name("URL")
      ->group(kCommonGroup);
  app.add_option("--config", common.config, "TOML file that may say all that flags say; flags win")
      ->type_name("FILE")
      ->group(kCommonGroup);
  app.add_flag("--json", common.json, "results as JSON")->group(kCommonGroup);
  app.add_flag("--quiet", common.quiet, "no summary, no progress, only warnings and errors in the log")
      ->group(kCommonGroup);
  app.add_option("--log-level", common.log_level, "debug, info, warning, error or off")
      ->type_name("LEVEL")
      ->check(CLI::IsMember({"debug", "info", "warning", "error", "off"}))
      ->capture_default_str()
      ->group(kCommonGroup);
  app.add_option("--log-format", common.log_format, "text, or json: one object a line")
      ->type_name("FORMAT")
      ->check(CLI::IsMember({"text", "json"}))
      ->capture_default_str()
      ->group(kCommonGroup);
}

void Session::add_otlp_option(CLI::App& app) {
  app.add_option("--otlp", common.otlp,
                 "export spans and metrics to this OpenTelemetry collector (OTLP/HTTP); env: to that of "
                 "OTEL_EXPORTER_OTLP_ENDPOINT")
      ->type_name("URL");
}

std::unique_ptr<Observer> Session::observer() const {
  if (common.otlp.empty()) return std::make_unique<Observer>();
#ifdef WAYBILL_WITH_OTLP
  return otlp::open_observer(otlp::read_settings(common.otlp), log());
#else
  throw ConfigError("--otlp: this build has no OpenTelemetry; build with -DWAYBILL_WITH_OTLP=ON");
#endif
}

Url Session::store_url() const {
  if (common.store.empty())
    throw ConfigError(
        "no store given: say --store URL, such as --store sqlite:events.db, or store = \"…\" in --config, or set "
        "WAYBILL_STORE");
  return Url::parse(common.store);
}

std::unique_ptr<IEventRepository> Session::open(OpenMode mode) const { return open(store_url(), mode); }

std::unique_ptr<IEventRepository> Session::open(const Url& url, OpenMode mode) const {
  OpenContext context;
  context.mode = mode;
  context.log = log();
  context.table = common.table;
  return stores.open(url.to_string(), context);
}

Limits Session::store_limits() const {
  Limits limits;
  const Url url = store_url();
  const auto entry = stores.entries().find(url.scheme);
  if (entry == stores.entries().end()) return limits;  // open() has the message
  for (const OptionSpec& spec : entry->second.options)
    if (spec.name == "max_payload")
      limits.max_payload_bytes = static_cast<std::size_t>(Options{url, entry->second.options}.bytes(spec.name));
  return limits;
}

std::string Session::store_name() const { return redact_url(common.store); }

LogSink Session::log() const {
  if (common.log_level == "off") return [](LogLevel, std::string_view) {};
  LogLevel least = common.quiet || common.log_level == "warning" ? LogLevel::warning : LogLevel::info;
  if (common.log_level == "error") least = LogLevel::error;
  return [least, json = common.log_format == "json"](LogLevel level, std::string_view line) {
    if (level >= least) write_log_line(json, kLogLevelNames[static_cast<std::size_t>(level)], line);
  };
}

std::function<void(std::string_view)> Session::debug_log() const {
  if (common.log_level != "debug" || common.quiet) return {};
  return [json = common.log_format == "json"](std::string_view line) { write_log_line(json, "debug", line); };
}

void Session::tell(const std::string& line) const {
  if (!common.quiet) write_line("info", line);
}

void Session::complain(std::string_view verb, const std::string& message) const {
  write_line("error", "waybill " + std::string{verb} + ": " + message);
}

void Session::write_line(std::string_view level, const std::string& text) const {
  const std::string line = common.log_format == "json" ? json_line(level, text) : safe_text(text) + "\n";
  std::fputs(line.c_str(), stderr);
}

}  // namespace waybill::cli
