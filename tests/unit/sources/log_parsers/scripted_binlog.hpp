#pragma once
// A binary log that a test writes event by event, and a parser that follows the table shop.outbox in it.

#include "features/log/mysql/binlog_parser.hpp"
#include "log_bytes.hpp"

namespace waybill::test::formats {

using mysql::EventType;

inline constexpr const char* kServerUuid = "00010203-0405-0607-0809-0a0b0c0d0e0f";
inline constexpr const char* kServerUuidDigits = "000102030405060708090a0b0c0d0e0f";

/// Use with TEST_CASE_METHOD. Each table has one LONGBLOB column, and a row is known by its text up to the first blank.
class ScriptedBinlog : mysql::BinlogParser::Handler {
 public:
  static constexpr std::uint64_t kTableId = 0x010000000007;  ///< It needs all six bytes of an id.

  ScriptedBinlog() { follow({"log.000001", 4}, {"log.000009", 4}); }

  /// Starts a new parser for the events that are written from now on.
  void follow(mysql::BinlogPosition start, mysql::BinlogPosition end) {
    parser.emplace(static_cast<Handler&>(*this), mysql::FollowedTable{"shop", "outbox"}, std::move(start),
                   std::move(end));
  }
  /// Returns the rows and statements that the parser finds in the new events, with blanks between them.
  std::string read() {
    while (parser->advance({})) continue;
    return std::exchange(found_, {});
  }
  [[nodiscard]] std::string gtids() const { return parser->resume_position().gtids.text(); }

  /// The numbers of the types are spelt out, since the parser's own might be wrong.
  void write(unsigned type, const std::string& body) {
    const std::string checksum = has_checksums && !payload ? "CRC!" : "";
    const auto size = static_cast<std::uint32_t>(19 + body.size() + checksum.size());
    if (!payload) offset += size;
    const std::string event = little(seconds, 4) + little(type, 1) + little(5, 4) + little(size, 4) +
                              little(payload ? 0 : offset, 4) + little(0, 2) + body + checksum;
    payload ? void(payload->append(event)) : send(event);
  }
  void send(const std::string& event) { events_.push_back(event); }
  void describe_format(bool with_checksums) {
    has_checksums = false;
    write(15, std::string(57, 'f') + little(with_checksums ? 1 : 0, 1) + "CRC!");
    has_checksums = with_checksums;
  }
  void rotate(const std::string& file, std::uint32_t to = 4) {
    write(4, little(to, 8) + file);
    offset = to;
  }
  /// Begins a transaction of MariaDB's in the domain 0.
  void begin(std::uint64_t number, unsigned flags = 0) {
    write(162, little(number, 8) + little(0, 4) + little(flags, 1));
  }
  /// Writes MySQL's GTID, which a BEGIN must follow unless the transaction is one statement.
  void name_transaction(std::uint64_t number, const std::string& more = {}) {
    write(number == 0 ? 34 : 33, hex("01") + hex(kServerUuidDigits) + little(number, 8) + more);
  }
  void query(const std::string& sql, unsigned type = 2) {
    write(type, little(0, 8) + hex("04 0000 0300") + std::string(type == 18 ? 13 : 0, 'l') + "sss" + "shop" + '\0' +
                    (type == 165 ? mariadb_compressed(sql) : sql));
  }
  void map_table(const std::string& database, const std::string& table, std::uint64_t id) {
    write(19, little(id, 6) + little(0, 2) + with_length(database) + '\0' + with_length(table) + '\0' +
                  hex("01 fc 01 04 00"));
  }
  void write_row(const std::string& text, std::uint64_t id, unsigned type = 23) {
    const std::string row = hex("00") + little(text.size(), 4) + text;
    write(type, little(id, 6) + little(0, 2) + (type == 30 || type == 169 ? hex("0500 aabbcc") : "") + hex("01 01") +
                    (type > 160 ? mariadb_compressed(row) : row));
  }
  void insert(const std::string& text, unsigned type = 23) {
    map_table("shop", "outbox", kTableId);
    write_row(text, kTableId, type);
  }
  void commit() { write(16, little(0, 8)); }
  void commit_row(std::uint64_t number, const std::string& text) {
    begin(number);
    insert(text);
    commit();
  }

  std::optional<mysql::BinlogParser> parser;
  std::uint32_t offset{4};  ///< The end of the last event.
  std::uint32_t seconds{1'700'000'000};
  bool has_checksums{false};
  std::optional<std::string> payload;  ///< While it is set, it takes the events instead of the log.
  std::string transaction;             ///< The name and the time that came with the last row or statement.
  Timestamp committed{};

 private:
  std::optional<std::string_view> next_event(Duration /*wait*/) override {
    if (sent_ == events_.size()) return std::nullopt;
    return events_[sent_++];
  }
  void on_table_map(const mysql::TableMapName& /*name*/, std::string_view body) override {
    images_ = mysql::read_table_map(mysql::ByteReader(body)).column_layouts;
  }
  void on_inserted_rows(EventType type, std::string_view body, const std::string& name, Timestamp time) override {
    mysql::RowImages rows(type, body, images_);
    for (std::vector<std::optional<std::string_view>> values; rows.next(values);)
      note(values.at(0).value().substr(0, values[0]->find(' ')), name, time);
  }
  void on_table_statement(const mysql::EffectOnTables& effect, const std::string& name, Timestamp time) override {
    using enum mysql::StatementEffect;
    note(effect.kind == inserts ? "(inserts)" : effect.kind == truncates ? "(empties)" : "(alters)", name, time);
  }
  void note(std::string_view what, const std::string& name, Timestamp time) {
    found_.append(found_.empty() ? "" : " ").append(what);
    transaction = name;
    committed = time;
  }

  std::vector<std::string> events_;
  std::size_t sent_{0};
  std::vector<mysql::ColumnLayout> images_;
  std::string found_;
};

}  // namespace waybill::test::formats
