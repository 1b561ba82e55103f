// Implements survey_database(). A survey inspects an application's database without changing it, and decides how to
// deliver from it: which table is the outbox, whether to poll it or to follow the log, and whether its zone is known.
// The result is a URL for the store or the log, and findings that explain the decision.
//
// A "connector" is another program, such as Debezium, that sends the table's rows today, and whose replication slot the
// relay may take over. The option `existing` says whether the rows that are there already are delivered or skipped. A
// "delivery table" holds the delivery state for an application's table, and shows that `init` has set it up for
// polling.

#include "waybill/backends/survey.hpp"

#include "backends/internal/driver_zone.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/text.hpp"
#include "features/adopted/column_times.hpp"
#include "features/setup/connector_slot.hpp"
#include "features/setup/outbox_table.hpp"
#include "sql/schema/first_notes.hpp"
#include "sql/schema/schema.hpp"
#include "sql/sql_template.hpp"
#include "sql/times/time_zone.hpp"
#include "waybill/backends/builtin.hpp"
#include "waybill/backends/log.hpp"
#include "waybill/rules.hpp"

namespace waybill {
namespace survey {

std::unique_ptr<ISurveyedDatabase> connect_for_survey(const Url& url, [[maybe_unused]] const OpenContext& context) {
#ifdef WAYBILL_WITH_SQLITE
  if (url.scheme == "sqlite") return surveyed_sqlite(url, context);
#endif
#ifdef WAYBILL_WITH_MYSQL
  if (url.scheme == "mysql" || url.scheme == "mariadb") return surveyed_mysql(url, context);
#endif
#ifdef WAYBILL_WITH_POSTGRES
  if (url.scheme == "postgres" || url.scheme == "postgresql") return surveyed_postgres(url, context);
#endif
  throw ConfigError("'" + url.redacted() +
                    "' is no database that an application writes to; name one, such as sqlite:events.db");
}

namespace {

/// What was seen of the database's log.
struct LogSurvey {
  Url url{};
  std::vector<Finding> findings{};
  /// The first thing that keeps the log from being followed, or an empty one.
  Finding obstacle{Finding::Level::error, "log", "this build has no source for this database's log", {}};
};

/// Checks whether the log can be followed. The result's URL keeps only the options that a log accepts. If nothing is in
/// the way, its obstacle has the level `ok`.
LogSurvey survey_log([[maybe_unused]] const Url& url, [[maybe_unused]] const FoundOutbox& outbox) {
  LogSurvey log;
#ifdef WAYBILL_WITH_LOG
  const FactoryRegistry<IChangeLog> logs = builtin_logs();
  if (!logs.knows(url.scheme)) return log;
  const std::span<const OptionSpec> specs = logs.entries().at(url.scheme).options;
  log.url = url;
  std::erase_if(log.url.query, [&](const auto& option) {
    return std::none_of(specs.begin(), specs.end(), [&](const OptionSpec& one) { return one.name == option.first; });
  });
  log.findings = open_log(log.url.to_string(), outbox.explicit_mapping)->diagnose();
  const auto error = std::find_if(log.findings.begin(), log.findings.end(),
                                  [](const Finding& one) { return one.level == Finding::Level::error; });
  log.obstacle = error == log.findings.end() ? Finding{} : *error;
#endif
  return log;
}

/// Returns the zone that a URL of JDBC names for its program's times, or nullptr. Parsing a URL drops that option.
std::shared_ptr<const backends::TimeZone> zone_of_driver(std::string_view url) {
  (void)detail::cut_word(url, '?');
  for (std::string_view value : detail::split_at('&', url))
    if (const std::string_view name = detail::cut_word(value, '=');
        name == "serverTimezone" || name == "connectionTimeZone")
      return backends::TimeZone::find(percent_decode(value).value_or(""));
  return nullptr;
}

class Survey {
 public:
  Survey(std::string_view url, const std::optional<TableModel>& described)
      : given_url_(url), url_(Url::parse(url)), driver_zone_(zone_of_driver(url)) {
    register_builtin_backends(stores_);
    const auto is_of_log = [](const auto& option) { return option.first == "slot" || option.first == "publication"; };
    std::ranges::copy_if(url_.query, std::back_inserter(log_options_.query), is_of_log);
    std::erase_if(url_.query, is_of_log);
    stores_.check(log_options_.query.empty() ? std::string{url} : url_.to_string());
    context_.mode = OpenMode::read_only;
    context_.table = described;
    database_ = connect_for_survey(url_, context_);
  }

  /// The log is followed if the URL or a takeover names a slot or a publication. It is also chosen for a table that has
  /// no status column and is not set up for polling yet, provided that it can be followed. All other tables are polled.
  DatabaseSurvey run() {
    for (Finding& finding : database_->server_findings()) add(std::move(finding));
    choose_table();
    find_connector();
    add_other_sender_finding();
    // The log of a table that is yet to be created has nothing to show.
    Url of_source = url_;
    of_source.query.insert(of_source.query.end(), log_options_.query.begin(), log_options_.query.end());
    const LogSurvey log = outbox_.table_exists ? survey_log(of_source, outbox_) : LogSurvey{};
    // Polling would leave behind what only a slot has, so what keeps that from being read is an error.
    const bool needs_log = !log_options_.query.empty();
    if (needs_log && log.findings.empty())
      throw ConfigError("slot= and publication= need an outbox table that is there, and a log that can be followed");
    result_.follows_log =
        needs_log || (!has_status_column() && !outbox_.has_delivery_table && log.obstacle.level == Level::ok);
    if (result_.follows_log) {
      url_ = log.url;
      // The server's replica will do for its log, and what a relay would write there does not count.
      std::erase_if(result_.findings, [](const Finding& one) { return one.name == "writes"; });
      for (const Finding& finding : log.findings) add(finding);
    } else {
      if (outbox_.model_with_own_delivery_table) result_.table = context_.table = outbox_.model_with_own_delivery_table;
      adopt_zone_of_driver();
      add_privilege_findings();
    }
    if (!outbox_.has_delivery_table) noting_zone_question([&] { require_zone_of_existing_table(); });
    add_zone_findings();
    add_delivery_method_finding(log.obstacle);
    result_.url = url_.to_string();
    return std::move(result_);
  }

 private:
  using Level = Finding::Level;

  /// Adds a finding, and raises it to a warning if it has advice. `doctor` rates a replica or an account that only
  /// reads as `ok` with advice, since they serve a monitor, but they won't do for a relay.
  void add(Finding finding) {
    if (!finding.advice.empty()) finding.level = std::max(finding.level, Level::warning);
    result_.findings.push_back(std::move(finding));
  }

  [[nodiscard]] bool has_status_column() const { return !outbox_.status_column.empty(); }

  void choose_table() {
    const std::string* named = url_.option("table");
    const std::string* layout = url_.option("layout");
    const bool is_given = named != nullptr || layout != nullptr || context_.table;
    outbox_ = is_given ? named_outbox(database_->statements(), named != nullptr ? *named : "", context_.table,
                                      layout != nullptr ? *layout : "")
                       : search_outbox(*database_);
    if (!is_given && outbox_.is_existing_table && !outbox_.explicit_mapping)
      url_.query.emplace_back("table", outbox_.layout);
    result_.table = context_.table = outbox_.explicit_mapping;
    result_.table_name = outbox_.name;
    result_.has_topic = outbox_.has_topic;
    result_.has_integer_key = outbox_.has_integer_key;
    result_.is_applications_table = outbox_.is_application_owned;
    const std::string seen = !outbox_.table_exists        ? "there is no outbox yet; `init` creates " + outbox_.name
                             : !outbox_.is_existing_table ? outbox_.name + " is there"
                             : outbox_.layout.empty()     ? outbox_.name + " is there, and fits its description"
                                                      : outbox_.name + " is there, with the layout " + outbox_.layout;
    add({Level::ok,
         "table",
         seen + (outbox_.row_filter.empty() ? "" : "; its events are the rows with " + outbox_.row_filter),
         {}});
  }

  /// Returns the option `existing`, or an empty text if nobody has chosen.
  [[nodiscard]] std::string existing_rows_option() const {
    if (context_.table && context_.table->skip_existing) return "skip";
    return url_.option("existing") != nullptr ? detail::folded(*url_.option("existing")) : "";
  }

  // A connector writes no status, so a table that has one is not a connector's unless the user says so.
  void find_connector() {
    if (!outbox_.table_exists || url_.scheme == "sqlite") return;
    const std::string* wanted = log_options_.option("slot");
    if (wanted == nullptr && (has_status_column() || outbox_.has_delivery_table)) return;
    if (const std::optional<ForeignReplication> others = database_->foreign_replication(outbox_.name)) {
      if (const std::optional<ForeignSlot> slot = connector_slot(*others, wanted)) plan_slot_takeover(*slot, *others);
    } else if (outbox_.layout == "debezium" && existing_rows_option() != "deliver") {
      result_.takeover = existing_rows_option().empty() ? Takeover::unknown : Takeover::overlap;
      if (result_.takeover == Takeover::overlap)
        add({Level::ok, "connector", "MySQL keeps no place for a connector, so the relay begins at its own", {}});
    }
  }

  /// Puts the connector's slot and publication into the log's options, so that the relay goes on where the connector
  /// stops. If the slot can't be read, or the URL names another, the two have to overlap for a while instead.
  void plan_slot_takeover(const ForeignSlot& slot, const ForeignReplication& others) {
    if (existing_rows_option().empty()) url_.query.emplace_back("existing", "skip");
    std::erase(log_options_.query, std::pair<std::string, std::string>{"slot", slot.name});
    const std::string obstacle = log_options_.option("slot") != nullptr ? "the URL names another" : slot.why_unreadable;
    result_.takeover = obstacle.empty() ? Takeover::slot : Takeover::overlap;
    if (!obstacle.empty())
      return add({Level::warning, "connector", "slot " + slot.name + " is not taken over, since " + obstacle,
                  "after the switch, see 'Slots that are left over' in docs/recipes/replace-debezium.md"});
    log_options_.query.emplace(log_options_.query.begin(), "slot", slot.name);
    if (log_options_.option("publication") == nullptr)
      log_options_.query.emplace_back("publication", connector_publication(others));
    add({Level::ok,
         "connector",
         "the relay takes over slot=" + slot.name + " and publication=" + *log_options_.option("publication") +
             "; if the connector must go on for other tables, add slot=waybill_outbox to the URL instead",
         {}});
  }

  void add_other_sender_finding() {
    if (result_.takeover == Takeover::unknown)
      add({Level::ok,
           "sender",
           "if a Debezium connector sends its rows, leave it running, and run this again with existing=skip in the "
           "URL (docs/recipes/replace-debezium.md)",
           {}});
    else if (result_.takeover == Takeover::none && outbox_.is_application_owned && !outbox_.has_delivery_table)
      add({Level::ok, "sender", "turn off whatever else sends its rows, or their events arrive twice", {}});
    if (result_.takeover != Takeover::none && existing_rows_option() == "skip")
      add({Level::ok,
           "existing",
           "the rows that are there are taken as sent by the connector, unless the URL says existing=deliver",
           {}});
    if (!has_status_column() && !outbox_.has_delivery_table && existing_rows_option().empty())
      add({Level::ok,
           "existing",
           "the rows that are there will be delivered too, unless the URL says existing=skip",
           {}});
  }

  [[nodiscard]] StoreRules rules_in_note() const {
    backends::Statements& statements = database_->statements();
    const std::string name = backends::note_name_for(statements.driver(), outbox_.name, notes::kRules);
    return backends::tolerating({ErrorCode::denied, ErrorCode::schema},
                                [&] { return notes::kRules.with_name(name).read(statements); });
  }

  void add_privilege_findings() {
    // An account that may not see Waybill's tables can't tell, and learns below what it lacks.
    bool is_ready = false;
    noting_zone_question([&] {
      is_ready = backends::tolerating({ErrorCode::denied}, [&] { return !database_->needs_init(url_, context_); });
    });
    const auto open = [&] { return stores_.open(url_.to_string(), context_); };
    const auto store = is_ready ? open() : backends::tolerating({ErrorCode::denied, ErrorCode::schema}, open);
    // A store of an earlier format can't be opened before `init`, and has a history all the same.
    result_.has_store = store || (outbox_.is_existing_table ? outbox_.has_delivery_table : outbox_.table_exists);
    if (result_.has_store) result_.preset = (store ? read_rules(*store) : rules_in_note()).value("preset");
    if (is_ready) {
      for (Finding& finding : store->diagnose())
        if (finding.name == "rights") add(std::move(finding));
      return;
    }
    for (Finding& finding : database_->check_init_privileges(outbox_.name, outbox_.status_column))
      add(std::move(finding));
  }

  /// Adds the zone of the URL's driver to the URL, where the server agrees with it and the store is new.
  void adopt_zone_of_driver() {
    if (outbox_.is_existing_table) return;
    if (std::string zone = zone_for_new_store(given_url_, url_, context_); !zone.empty())
      url_.query.emplace_back("time_zone", std::move(zone));
  }

  /// Runs a step that may find that `init` or the first relay would ask for the time zone.
  void noting_zone_question(const std::function<void()>& step) try {
    step();
  } catch (const backends::ZoneNeeded& question) {
    zone_question_ = backends::replaced_everywhere(question.what(), "waybill init", "waybill setup");
  }

  void require_zone_of_existing_table() {
    const auto option = [&](const char* name) { return url_.option(name) != nullptr ? *url_.option(name) : ""; };
    if (const auto model = chosen_table(option("table"), outbox_.explicit_mapping, option("layout")))
      backends::require_zone_of_table(database_->statements(), *model, outbox_.name);
  }

  void add_zone_findings() {
    if (const std::string* given = url_.option("time_zone"))
      return add({Level::ok, "time-zone", "times are read in " + *given + ", as the URL says", {}});
    const std::optional<ServerZone> zone = database_->zone();
    if (zone && driver_zone_ && driver_zone_->offset_at(SystemClock{}.now()) != zone->offset)
      add({Level::warning, "driver-zone",
           "the URL's driver writes times in " + driver_zone_->name() + ", and NOW() in " + zone->name,
           "if your rows get their times from the application, add time_zone=" + driver_zone_->name()});
    if (!zone_question_.empty())
      add({Level::error, "time-zone", "the server is not in UTC, so the zone has to be named", zone_question_});
    else if (zone)
      add({Level::ok, "time-zone", "the server's is " + (zone->is_utc ? "UTC" : zone->name), {}});
  }

  void add_delivery_method_finding(const Finding& obstacle) {
    const bool has_log = obstacle.level == Level::ok;
    Finding finding{Level::ok, "method", {}, {}};
    if (result_.takeover == Takeover::slot) {
      result_.reason = "the connector's slot holds the events that it has not sent";
    } else if (!log_options_.query.empty()) {
      result_.reason = "the URL names a " + log_options_.query.front().first;
    } else if (result_.follows_log) {
      result_.reason = "the table has no status, so polling would need a trigger on it";
    } else if (has_status_column()) {
      result_.reason = url_.scheme == "sqlite"
                           ? "SQLite has no log, and a commit wakes the relay"
                           : "it has a status, so your SQL sees each event's state, and no log has to be kept";
      if (outbox_.table_exists && url_.scheme != "sqlite")
        add({Level::ok, "log", has_log ? "could be followed" : "can't be followed: " + obstacle.detail, {}});
    } else if (outbox_.has_delivery_table) {
      result_.reason = "`init` has already set it up for that, with a trigger that copies its rows";
    } else {
      result_.reason =
          "the table has no status, but " +
          (url_.scheme == "sqlite" ? "SQLite has no log" : "the log can't be followed (" + obstacle.detail + ")") +
          ", so `init` adds a trigger that copies its rows";
      if (!obstacle.advice.empty())
        finding.advice = "to do without the trigger: " + obstacle.advice + "; then run this again";
    }
    finding.detail = (result_.follows_log ? "follow the log: " : "poll the table: ") + result_.reason;
    add(std::move(finding));
  }

  std::string given_url_;
  Url url_;
  Url log_options_;  ///< Its query has the options that only a log takes.
  std::shared_ptr<const backends::TimeZone> driver_zone_;
  OpenContext context_;
  BackendRegistry stores_{"store"};
  std::unique_ptr<ISurveyedDatabase> database_;
  FoundOutbox outbox_;
  DatabaseSurvey result_;
  std::string zone_question_;
};

}  // namespace
}  // namespace survey

DatabaseSurvey survey_database(std::string_view url, const std::optional<TableModel>& described) {
  return survey::Survey(url, described).run();
}

}  // namespace waybill
