#pragma once
// Decodes the layouts of a binary log's events. MariaDB compresses events and columns with zlib, and MySQL whole
// transactions with zstd. All functions throw StorageError `corrupt`, or ConfigError if such a library is missing.

#include <memory>
#include <optional>
#include <span>

#include "features/log/mysql/binlog_values.hpp"

struct ZSTD_DCtx_s;

namespace waybill::mysql {

/// The numbers are the servers'; those from 160 on are MariaDB's.
enum class EventType : std::uint8_t {
  query = 2,
  rotate = 4,
  format = 15,
  xid = 16,
  load_query = 18,
  table_map = 19,
  write_rows_v1 = 23,
  delete_rows_v1 = 25,
  incident = 26,
  write_rows = 30,
  delete_rows = 32,
  gtid = 33,
  anonymous_gtid = 34,
  xa_prepare = 38,
  transaction_payload = 40,
  tagged_gtid = 42,
  mariadb_gtid = 162,
  compressed_query = 165,
  compressed_write_rows_v1 = 166,
  compressed_delete_rows_v1 = 168,
  compressed_write_rows = 169,
  compressed_delete_rows = 171,
};

struct EventHeader {
  static constexpr std::size_t kSize = 19;

  std::uint32_t unix_seconds;
  EventType type;
  std::uint32_t server_id;
  std::uint32_t size;
  std::uint32_t next_event_offset;  ///< The offset of the next event in the file, or 0 if this one is in none.
  std::uint16_t flags;

  [[nodiscard]] static EventHeader of(std::string_view event);
  /// Returns whether the event is known to insert no row, and neither to begin nor to end a transaction.
  [[nodiscard]] bool may_be_skipped() const;
};

/// Reads the protocol's number of 1, 3, 4 or 9 bytes.
std::uint64_t read_length_encoded_integer(ByteReader& bytes);

struct TableMapName {
  std::uint64_t id;
  std::string_view database;
  std::string_view table;
};
/// Reads the start of a table map's body.
[[nodiscard]] TableMapName read_table_name(ByteReader& body);

/// The event that describes a table before its rows. `column_layouts` says how a row stores each column's value.
struct TableMap {
  std::vector<ColumnLayout> column_layouts{};
  std::vector<std::string> column_names{};  ///< The log has them only with binlog_row_metadata=FULL.
};
/// Reads what follows the part of a table map's body that read_table_name() has consumed.
[[nodiscard]] TableMap read_table_map(ByteReader body);

/// The rows that one event inserts or deletes.
class RowImages {
 public:
  /// The body must outlive this object. `images` is TableMap::column_layouts of the table map that precedes the event.
  RowImages(EventType type, std::string_view body, std::span<const ColumnLayout> images);

  /// Returns false for a column that binlog_row_image has left out. Its values read as NULL.
  [[nodiscard]] bool has_column(std::size_t column) const;
  /// Reads the next row's values for ColumnValueFormatter::text(). Returns false at the end.
  [[nodiscard]] bool next(std::vector<std::optional<std::string_view>>& values);

 private:
  std::span<const ColumnLayout> column_layouts_;
  std::string_view present_columns_bitmap_;
  std::size_t present_column_count_{0};
  std::string uncompressed_;
  ByteReader unread_bytes_;
};

/// Uncompresses the part of an event that MariaDB's log_bin_compress has compressed.
[[nodiscard]] std::string uncompressed_event(std::string_view part);
/// Uncompresses a value of a MariaDB column that is declared COMPRESSED.
[[nodiscard]] std::string uncompressed_column(std::string_view value);

/// Returns the events of a Transaction_payload one by one, so that the transaction need not fit into memory.
class TransactionPayload {
 public:
  /// The event's body must outlive this object.
  explicit TransactionPayload(std::string_view body);

  /// The event is valid until the next call. Returns nullopt at the end.
  [[nodiscard]] std::optional<std::string_view> next();

 private:
  /// Adds to the event until it has that size, and returns false if the payload ends before.
  bool fill_event_to_size(std::size_t size);

  std::string_view unread_bytes_;
  /// The pointer is empty if the payload is not compressed.
  std::unique_ptr<ZSTD_DCtx_s, std::size_t (*)(ZSTD_DCtx_s*)> stream_{nullptr, nullptr};
  std::string event_;
};

}  // namespace waybill::mysql
