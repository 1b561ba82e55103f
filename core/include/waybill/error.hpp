#pragma once
// Errors of the environment. Expected outcomes (duplicate, fenced, not found) are return values, never exceptions.

#include <stdexcept>
#include <string>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

/// What the caller does next about a failed store or transport.
enum class ErrorCode {
  busy,             ///< somebody else holds the lock: the same call may be repeated
  unavailable,      ///< the store can't be reached or the handle is broken: reopen, then repeat
  outcome_unknown,  ///< the commit may or may not have happened: read again before repeating
  full,             ///< disk, quota or bounded buffer is full: nothing was written
  corrupt,          ///< the file or answer is damaged: stop and repair
  schema,           ///< tables are missing, too old or too new: run `waybill init`
  denied,           ///< read-only or no permission
  invalid,          ///< the request itself is wrong: repeating it can't help
};

[[nodiscard]] const char* to_string(ErrorCode code) noexcept;

/// Whether the cause may pass by itself, so that a program which runs for long should wait and try again.
[[nodiscard]] constexpr bool waiting_helps(ErrorCode code) noexcept {
  return code == ErrorCode::busy || code == ErrorCode::unavailable || code == ErrorCode::outcome_unknown ||
         code == ErrorCode::full;
}

/// Why a store has failed with ErrorCode::schema. `waybill init` and init_store() mend all but `other`.
enum class SchemaFault {
  other,          ///< the tables are too new or unfit, or the code is another one; the text says what to do
  new_store,      ///< the store has no tables yet
  missing_table,  ///< some of its tables are missing
  outdated,       ///< the tables are too old, or have lost a column, an index or a trigger
};

/// A store failed. The text never holds a password or a payload.
class StorageError : public std::runtime_error {
 public:
  StorageError(ErrorCode code, const std::string& what, SchemaFault fault = SchemaFault::other)
      : std::runtime_error(what), code_(code), fault_(fault) {}
  [[nodiscard]] ErrorCode code() const noexcept { return code_; }
  [[nodiscard]] SchemaFault schema_fault() const noexcept { return fault_; }

 private:
  ErrorCode code_;
  SchemaFault fault_;
};

/// An event broke a limit of limits.hpp (code `invalid`); nothing of its batch was written.
class InvalidEvent : public StorageError {
 public:
  InvalidEvent(std::string field, const std::string& what)
      : StorageError(ErrorCode::invalid, what), field_(std::move(field)) {}
  [[nodiscard]] const std::string& field() const noexcept { return field_; }

 private:
  std::string field_;
};

/// An event was not stored, because another one has its number (code `invalid`). The caller's transaction is still
/// usable, and holds the other events of the call.
class EventConflict : public StorageError {
 public:
  EventConflict(std::string event_no, std::string field, const std::string& what)
      : StorageError(ErrorCode::invalid, what), event_no_(std::move(event_no)), field_(std::move(field)) {}
  [[nodiscard]] const std::string& event_no() const noexcept { return event_no_; }
  /// Returns the first column in which the two events differ.
  [[nodiscard]] const std::string& field() const noexcept { return field_; }

 private:
  std::string event_no_;
  std::string field_;
};

/// A transport as a whole failed: its events count no attempt.
class TransportError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

/// A URL, option, flag or configuration file is wrong; the text says where and what to write instead.
class ConfigError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

}  // namespace waybill
