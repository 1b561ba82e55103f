#pragma once
// One run of `init`, in every dialect: what it changes, and what it says of that.

#include "common/drift.hpp"
#include "common/schema.hpp"

namespace waybill::backends {

/// Thread-confined. A rehearsal goes the same way on statements that write nothing, and lists what it would do.
class InitRun {
 public:
  /// What a dialect does in its own way.
  struct Steps {
    ShapeRules rules;
    std::function<std::vector<MissingPart>()> missing;  ///< of all that is to be there, but the delivery tables
    std::function<void(std::size_t found)> migrate;     ///< runs the migrations behind that version
    /// Changes the columns, the keys that are something else, and the next id. It gets what can be mended.
    std::function<void(const TableDrift&)> mend;
  };

  /// `plan`, if there is one, makes it a rehearsal, and gets a line for each change.
  InitRun(Statements& statements, LogSink log, std::vector<std::string>* plan);
  InitRun(const InitRun&) = delete;
  InitRun& operator=(const InitRun&) = delete;

  [[nodiscard]] Statements& statements() { return dry_run_ ? *dry_run_ : real_; }
  /// For make_parts() and create_delivery_tables().
  [[nodiscard]] const LogSink& log() const noexcept { return log_; }

  /// Brings the tables from version `found` to be as this build makes them. Throws StorageError `schema` for what
  /// only their user can decide.
  void bring_up_to_date(std::size_t found, const Steps& steps);
  /// Runs `work`, unless this is a rehearsal, and says so. `verb` is one whose past ends in a further d.
  void change(std::string_view verb, const std::string& what, const std::function<void()>& work);

 private:
  void say(std::string_view verb, const std::string& what);
  void plan(std::string line);
  void adopt(const Steps& steps);
  void mend(TableDrift drift, const Steps& steps);

  Statements& real_;
  LogSink log_;
  std::vector<std::string>* plan_;
  std::optional<Statements> dry_run_;
  std::vector<MissingPart> blocked_;  ///< keys that can't be made; `text` says why
};

/// One statement after the other, each followed by an empty line, so that any program can split them.
[[nodiscard]] std::string spaced_out(std::string_view script);

}  // namespace waybill::backends
