#pragma once
// The messages of the pgoutput plugin, in version 1 of its protocol, that describe a table and its new rows.

#include <vector>

#include "features/log/byte_reader.hpp"
#include "sql/raw_value.hpp"

namespace waybill::postgres {

struct Relation {
  struct Column {
    std::string name;
    std::uint64_t type;
    bool operator==(const Column&) const = default;
  };
  std::uint64_t oid{0};
  std::string name{};  ///< The schema, a dot and the table.
  std::vector<Column> columns{};

  bool operator==(const Relation&) const = default;
};

struct BeginMessage {
  std::uint64_t commit_lsn;         ///< The place of the transaction's commit in the log.
  std::int64_t commit_time_micros;  ///< Microseconds since 2000.
  std::uint32_t xid;
};

/// Reads a Begin message behind its first byte.
[[nodiscard]] inline BeginMessage read_begin(logs::ByteReader& message) {
  return {message.big_endian(8), static_cast<std::int64_t>(message.big_endian(8)),
          static_cast<std::uint32_t>(message.big_endian(4))};
}

/// Reads a Relation message behind its first byte. Each column has a byte of flags, its name, its type's OID and a type
/// modifier, of which the first and the last are skipped.
[[nodiscard]] inline Relation read_relation(logs::ByteReader& message) {
  Relation relation{.oid = message.big_endian(4)};
  relation.name = std::string(message.until_nul()) + ".";
  relation.name += message.until_nul();
  message.byte();  // The replica identity does not concern inserts.
  for (std::uint64_t count = message.big_endian(2); count > 0; --count) {
    message.byte();
    relation.columns.push_back({std::string(message.until_nul()), message.big_endian(4)});
    message.bytes(4);
  }
  return relation;
}

/// Reads the values of an Insert message behind its relation's OID.
inline void read_new_tuple(logs::ByteReader& message, std::vector<std::optional<std::string_view>>& values) {
  if (message.byte() != 'N') logs::throw_corrupt_log_message("an insert has no new row");
  values.clear();
  for (std::uint64_t count = message.big_endian(2); count > 0; --count) {
    const std::uint8_t kind = message.byte();
    if (kind != 'n' && kind != 't') logs::throw_corrupt_log_message("a value of an insert is neither NULL nor text");
    values.push_back(kind == 'n' ? std::nullopt : std::optional(message.bytes(message.big_endian(4))));
  }
}

/// Returns a value as `CAST(… AS text)` shows it. For a bytea it returns the decoded bytes, which `buffer` then holds.
[[nodiscard]] inline std::string_view value_as_select_text(std::string_view sent, std::string_view type,
                                                           std::string& buffer) {
  if (type == "bool") return sent == "t" ? "true" : "false";
  if (type == "bpchar") return sent.substr(0, sent.find_last_not_of(' ') + 1);
  if (type != "bytea") return sent;
  std::optional<std::string> bytes = sent.starts_with("\\x") ? backends::bytes_of_hex(sent.substr(2)) : std::nullopt;
  if (!bytes) logs::throw_corrupt_log_message("a bytea is not in hexadecimal digits");
  return buffer = std::move(*bytes);
}

}  // namespace waybill::postgres
