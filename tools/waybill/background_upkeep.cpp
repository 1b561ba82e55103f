#include "background_upkeep.hpp"

#include <algorithm>

#include "arguments.hpp"
#include "text.hpp"
#include "waybill/owner.hpp"

namespace waybill::cli {
namespace {

void add_upkeep_time(CLI::App& app, const std::string& name, std::optional<Duration>& target, const std::string& help,
                     std::optional<Duration> never = {}) {
  const auto read = [&target, name, never](const std::string& text) {
    target = text == "never" ? never : parse_duration(text);
    if (text == "never" || (target && *target > Duration{0} && *target <= DurationRange{}.max)) return;
    throw CLI::ValidationError(name, "'" + text + "' is no duration above 0 and up to " +
                                         format_duration(DurationRange{}.max) + "; write it like 12h or 30d, or never");
  };
  app.add_option_function<std::string>(name, read, help)->type_name("DURATION");
}

bool removes_events(const UpkeepArguments& arguments) {
  return arguments.retention.archive_after || arguments.retention.purge_after;
}

/// No event stays a tenth longer than it should. Each pass that finds work wears a device's flash.
Duration upkeep_interval(const UpkeepArguments& arguments, const Url& store) {
  const std::string* profile = store.option("profile");
  Duration every =
      profile != nullptr && *profile == "device" ? Duration{std::chrono::hours{6}} : JanitorOptions{}.every;
  for (const auto& age : {arguments.retention.archive_after, arguments.retention.purge_after})
    if (age) every = std::clamp<Duration>(*age / 10, std::chrono::seconds{1}, every);
  return arguments.every.value_or(every);
}

}  // namespace

// No age of 0: elsewhere that often means "off", and here it would delete everything.
void add_upkeep_options(CLI::App& app, UpkeepArguments& arguments) {
  add_upkeep_time(app, "--archive-after", arguments.retention.archive_after,
                  "move events to the archive so long after they have finished; default: never");
  add_upkeep_time(app, "--purge-after", arguments.retention.purge_after,
                  "delete events so long after they have finished, archived or not; default: never");
  add_upkeep_time(app, "--upkeep-every", arguments.every,
                  "how often to do that and the daily counts, or never; default: 10m, less for short ages",
                  Duration{0});
}

void check_upkeep(const UpkeepArguments& arguments, const Session& session) {
  if (!removes_events(arguments)) return;
  const auto [archive_after, purge_after] = arguments.retention;
  if (archive_after && purge_after && *purge_after < *archive_after)
    throw ConfigError(
        "--purge-after is shorter than --archive-after, so events would be deleted and never archived; both count from "
        "when an event has finished");
  const char* flag = "--archive-after";
  try {
    const auto store = session.open(OpenMode::read_only);
    IStoreCare* care = store->care();
    if (care != nullptr && archive_after) (void)care->count_due(Removal::archive, store->now(), 0);
    flag = "--purge-after";
    if (care != nullptr && purge_after) (void)care->count_due(Removal::purge, store->now(), 0);
  } catch (const StorageError& error) {
    // Whatever else is wrong with the store is told by those who need it sooner.
    if (error.code() == ErrorCode::invalid) throw ConfigError(std::string{flag} + ": " + error.what());
  }
}

BackgroundUpkeep::BackgroundUpkeep(const UpkeepArguments& arguments, const Session& session, bool draining)
    : session_(session),
      options_{arguments.retention, unique_owner(), upkeep_interval(arguments, session.store_url())},
      asked_(removes_events(arguments) || arguments.every),
      draining_(draining),
      stopped_(options_.every == Duration{0}) {
  check_upkeep(arguments, session);
  if (draining || stopped_) return;
  // What nobody asked for leaves the start to the backlog.
  thread_ = std::thread{[this] {
    for (Duration wait = asked_ ? Duration{0} : options_.every / 10; rest(wait); wait = options_.every) pass();
  }};
}

BackgroundUpkeep::~BackgroundUpkeep() {
  stop();
  if (thread_.joinable()) thread_.join();
  try {
    if (janitor_ && complaint_.empty()) janitor_->resign();
  } catch (const std::exception&) {
    // Its turn ends by itself.
  }
}

void BackgroundUpkeep::drained() {
  if (draining_ && asked_ && rest(Duration{0})) pass();
}

void BackgroundUpkeep::stop() {
  const std::lock_guard lock{mutex_};
  stopped_ = true;
  stopped_changed_.notify_all();
}

bool BackgroundUpkeep::rest(Duration time) {
  std::unique_lock lock{mutex_};
  return !stopped_changed_.wait_for(lock, time, [this] { return stopped_; });
}

void BackgroundUpkeep::pass() noexcept {
  try {
    if (!janitor_) {
      store_ = session_.open(OpenMode::read_write);
      janitor_.emplace(*store_, options_, [this](Duration time) { return rest(time); });
    }
    const JanitorReport report = janitor_->pass();
    if (report.archived + report.purged != 0)
      session_.log()(LogLevel::info, "upkeep: " + counted(report.archived, "event") + " archived, " +
                                         std::to_string(report.purged) + " purged, " + counted(report.days, "day") +
                                         " counted, " + counted(report.pages, "page") + " given back");
    std::string complaint;
    for (const StorageError& error : report.errors)
      complaint += (complaint.empty() ? "" : "; ") + std::string{error.what()};
    complain(complaint);
  } catch (const std::exception& error) {
    complain(error.what());
  }
}

// A database user who may only deliver has done nothing wrong.
void BackgroundUpkeep::complain(const std::string& complaint) {
  if (!complaint.empty() && complaint != complaint_)
    session_.log()(asked_ ? LogLevel::warning : LogLevel::info,
                   "upkeep: " + complaint + "; it is tried again every " + format_duration(options_.every));
  complaint_ = complaint;
}

}  // namespace waybill::cli
