#include "session.hpp"

#include <spdlog/logger.h>
#include <spdlog/sinks/sink.h>
#include <unistd.h>

#include <cstdio>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/store_list.hpp"
#include "core/internal/redaction.hpp"
#include "core/internal/store_url.hpp"
#include "otlp/tracing.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "waybill/origin.hpp"

namespace waybill::cli {
namespace {

spdlog::level::level_enum spdlog_level(LogLevel level) {
  switch (level) {
    case LogLevel::info:
      return spdlog::level::info;
    case LogLevel::warning:
      return spdlog::level::warn;
    case LogLevel::error:
      break;
  }
  return spdlog::level::err;
}

std::string json_line(std::string_view level, std::string_view message) {
  const Timestamp now = SystemClock{}.now();
  return printable_json(object_text({{"time", now}, {"level", level}, {"message", without_secrets(message)}})) + "\n";
}

std::string text_line(std::string_view level, std::string_view message) {
  return format_time(SystemClock{}.now()) + " " + std::string{level} + " " + safe_text(message) + "\n";
}

/// Writes to stderr. The time is not spdlog's, whose clock ends in 2038 on 32-bit systems; and each of its own sinks
/// brings the formatter of patterns along, which a device has no room for.
class LogLines final : public spdlog::sinks::sink {
 public:
  explicit LogLines(bool json) : json_(json) {}

  void log(const spdlog::details::log_msg& line) override {
    const auto level = spdlog::level::to_string_view(line.level);
    const std::string text =
        (json_ ? json_line : text_line)({level.data(), level.size()}, {line.payload.data(), line.payload.size()});
    std::fwrite(text.data(), 1, text.size(), stderr);  // in one call, so that the lines of threads don't mix
  }
  void flush() override { std::fflush(stderr); }
  void set_pattern(const std::string& /*pattern*/) override {}
  void set_formatter(std::unique_ptr<spdlog::formatter> /*formatter*/) override {}

 private:
  bool json_;
};

std::shared_ptr<spdlog::logger> open_logger(const CommonOptions& common) {
  auto logger = std::make_shared<spdlog::logger>("waybill", std::make_shared<LogLines>(common.log_format == "json"));
  auto level = spdlog::level::from_str(common.log_level);
  if (common.quiet) level = std::max(level, spdlog::level::warn);
  logger->set_level(level);
  logger->flush_on(spdlog::level::debug);
  return logger;
}

}  // namespace

Session::Session() {
  register_builtin_backends(stores);
  register_builtin_transports(transports);
}

void Session::add_common_options(CLI::App& app) {
  app.add_option("--store", common.store,
                 "the store: sqlite:PATH, mysql://…, postgres://… (see `waybill urls`), or the name of a [[store]] "
                 "section of --config")
      ->type_name("URL")
      ->group(kCommonGroup);
  app.add_option("-c,--config", common.config, "a TOML file of settings; flags take precedence")
      ->type_name("FILE")
      ->group(kCommonGroup);
  app.add_flag("--json", common.json, "print results as JSON")->group(kCommonGroup);
  app.add_flag("--quiet", common.quiet, "no summary, no progress, only warnings and errors in the log")
      ->group(kCommonGroup);
  add_choice(app, "--log-level", common.log_level, "LEVEL", "debug|info|warning|error|off",
             "the lowest level that is logged")
      ->group(kCommonGroup);
  add_choice(app, "--log-format", common.log_format, "FORMAT", "text|json", "text, or json for one object a line")
      ->group(kCommonGroup);
}

void Session::add_otlp_option(CLI::App& app) {
  app.add_option("--otlp", common.otlp,
                 "export spans and metrics to this OpenTelemetry collector (OTLP/HTTP); the value env takes the URL "
                 "from OTEL_EXPORTER_OTLP_ENDPOINT")
      ->type_name("URL");
}

void Session::add_preset_option(CLI::App& app) {
  add_choice(
      app, "--preset", common.preset, "PRESET", std::string{kPresets},
      app.get_option_no_throw("--create-tables") == nullptr
          ? "production or device: a named set of rules, which the store keeps; default for new tables: production"
          : "production or device: the rules that --create-tables gives to a new store; default: production");
}

std::unique_ptr<Observer> Session::observer() const {
  if (common.otlp.empty()) return std::make_unique<Observer>();
#ifdef WAYBILL_WITH_OTLP
  return otlp::open_observer(otlp::read_settings(common.otlp, log()), log());
#else
  throw ConfigError("--otlp: this build has no OpenTelemetry; build with -DWAYBILL_WITH_OTLP=ON");
#endif
}

Url Session::store_url() const {
  if (!common.listed.empty())
    throw ConfigError("'" + common.config + "' lists several stores; choose with " + store_choices(common));
  // The file is not read unasked: it may be somebody else's, name programs to run, or a store that was not meant.
  if (common.store.empty() && common.config.empty() && ::access(kUsualConfig, F_OK) == 0)
    throw ConfigError(std::string{"no store is given; to use the file in this folder, add -c "} + kUsualConfig +
                      ", or set WAYBILL_CONFIG");
  if (common.store.empty())
    throw ConfigError(
        "no store is given; use --store URL, such as --store sqlite:events.db, or store = \"…\" in --config, or set "
        "WAYBILL_STORE");
  Url url = Url::parse(detail::as_store_url(common.store));
  if (!common.preset.empty() && url.option("preset") == nullptr) url.query.emplace_back("preset", common.preset);
  return url;
}

std::unique_ptr<IEventRepository> Session::open(OpenMode mode) const { return open(store_url(), mode); }

OpenContext Session::open_context(OpenMode mode) const {
  OpenContext context;
  context.mode = mode;
  context.log = log();
  context.table = common.table;
  return context;
}

std::unique_ptr<IEventRepository> Session::open(const Url& url, OpenMode mode) const {
  return stores.open(url.to_string(), open_context(mode));
}

std::unique_ptr<IEventRepository> Session::open_receiving() const {
  if (store_url().scheme == "memory")
    tell("warning: the store memory: ends with this process, and its events are gone; sqlite:FILE keeps them");
  return receiving(open(OpenMode::read_write));
}

Store Session::connector(OpenMode mode) const {
  return Store{[this, mode] { return open(mode); }};
}

std::string Session::store_name() const { return redact_url(common.store); }

LogSink Session::log() const {
  return [logger = open_logger(common), prefix = common.log_prefix](LogLevel level, std::string_view text) {
    const std::string line = prefix + std::string{text};
    logger->log(spdlog_level(level), spdlog::string_view_t{line.data(), line.size()});
  };
}

std::function<void(std::string_view)> Session::debug_log() const {
  const auto logger = open_logger(common);
  if (!logger->should_log(spdlog::level::debug)) return {};
  return [logger, prefix = common.log_prefix](std::string_view text) {
    const std::string line = prefix + std::string{text};
    logger->log(spdlog::level::debug, spdlog::string_view_t{line.data(), line.size()});
  };
}

void Session::tell(const std::string& line) const {
  if (!common.quiet) write_line("info", line);
}

void Session::pass_check(const std::string& line) const {
  common.json ? print_line(object_text({{"ok", true}, {"message", safe_text(line)}})) : tell(line);
}

void Session::complain(std::string_view verb, const std::string& message) const {
  write_line("error", "waybill " + std::string{verb} + ": " + message);
}

void Session::write_line(std::string_view level, const std::string& text) const {
  const std::string line = common.log_format == "json" ? json_line(level, text) : safe_text(text) + "\n";
  std::fputs(line.c_str(), stderr);
}

}  // namespace waybill::cli
