#pragma once
// One run of `init` in any dialect: the changes that it makes and how it reports them.

#include <set>

#include "sql/schema/drift.hpp"
#include "sql/schema/first_notes.hpp"
#include "sql/schema/init_script.hpp"
#include "sql/schema/schema.hpp"

namespace waybill::backends {

/// Carries out `waybill init`: runs the migrations, repairs schema drift (drift.hpp), creates missing tables and
/// indexes, and logs each change. A dry run takes the same path with statements that write nothing, so its list of
/// changes, and its script for `init --print-sql`, come from the code that would make them. Thread-confined.
class InitRun {
 public:
  /// The steps that each dialect implements.
  struct DialectSteps {
    DriftCheckRules rules;
    std::function<std::vector<MissingPart>()> missing;  ///< Lists what is missing, except for delivery tables.
    std::function<void(std::size_t found)> migrate;     ///< Runs the migrations after version `found`.
    /// Repairs the columns, the changed keys and the next id. It only gets drift that can be repaired.
    std::function<void(const TableDrift&)> mend;
  };

  /// A non-null `plan` makes this a dry run, and receives one line for each change.
  InitRun(Statements& statements, LogSink log, FirstRules first_rules, std::vector<std::string>* plan);
  /// Makes a dry run that adds its statements to `script`. All migrations only create what is missing, so the script
  /// has those parts in their place, and the caller must add the statements that record them.
  InitRun(Statements& statements, LogSink log, FirstRules first_rules, InitScript& script);
  InitRun(const InitRun&) = delete;
  InitRun& operator=(const InitRun&) = delete;

  [[nodiscard]] Statements& statements() { return dry_run_statements_ ? *dry_run_statements_ : real_statements_; }
  /// Returns the log of this run. That of a dry run drops the lines of level `info`.
  [[nodiscard]] const LogSink& log() const noexcept { return log_; }

  /// Migrates and repairs the tables of version `found`. Throws StorageError `schema` if the user must decide.
  void bring_up_to_date(std::size_t found, const DialectSteps& steps);
  /// Calls create_delivery_tables() as a part of this run, after bring_up_to_date(), and returns its result.
  std::string add_delivery_tables(const std::optional<TableModel>& chosen, const FindMissingObjects& missing_of,
                                  const std::function<void(const std::function<void()>&)>& at_once);
  /// Makes 40 the default of `max_retry_count` in Waybill's tables of events, and notes which rows are older than that.
  /// `set_default` alters a table. It may throw `denied` or `busy`, which leaves the change to a later run: the store
  /// works without it, and programs run `init` at each start, with their own rights and beside their writers.
  void update_default_attempts(const DriftCheckRules& rules,
                               const std::function<void(const std::string&)>& set_default);
  /// Runs `work`, except in a dry run without a script, and reports it. `verb` must form its past tense by adding a
  /// `d`.
  void change(std::string_view verb, const std::string& what, const std::function<void()>& work);

 private:
  /// Returns whether statements are run or printed, and not only announced.
  [[nodiscard]] bool runs_steps() const noexcept { return dry_run_plan_ == nullptr || script_ != nullptr; }
  void begin_dry_run();
  void report_change(std::string_view verb, const std::string& what);
  void add_to_plan(std::string line);
  /// Returns the parts to make. A dry run remembers the new tables among them, and does not list their indexes.
  [[nodiscard]] std::vector<MissingPart> schema_objects_to_create(std::vector<MissingPart> missing);
  /// Returns those of Waybill's tables of events that this run is about to create, or to finish creating.
  [[nodiscard]] std::vector<std::string> new_event_tables(std::size_t found, const DriftCheckRules& rules);
  void change_default_attempts(const std::string& table, const std::function<void(const std::string&)>& set_default);
  void convert_existing_outbox(const DialectSteps& steps);
  void mend(TableDrift drift, const DialectSteps& steps);
  /// Gives the table's archive the columns that the application has added to the table.
  void extend_archive(const std::string& table, const DriftCheckRules& rules);

  Statements& real_statements_;
  LogSink log_;
  FirstRules first_rules_;
  std::vector<std::string> unused_plan_;  ///< A script's run has this as its plan.
  std::vector<std::string>* dry_run_plan_;
  InitScript* script_{nullptr};
  std::optional<Statements> dry_run_statements_;
  std::set<std::string> planned_tables_;
  std::vector<MissingPart> uncreatable_keys_;  ///< Unique keys that the table's rows would violate.
  std::string uncreatable_key_advice_;         ///< What the operator must do about the first of them.
};

}  // namespace waybill::backends
