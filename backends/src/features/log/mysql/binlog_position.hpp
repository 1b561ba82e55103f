#pragma once
// Represents a position in the binary log of MySQL or MariaDB. It has two parts: a file name with an offset, which
// are valid on one server only, and a set of global transaction ids (GTIDs), which is valid on its replicas too.

#include <map>

#include "features/log/byte_reader.hpp"

namespace waybill::mysql {

/// The name of one transaction.
struct Gtid {
  std::string source{};  ///< MySQL: the server's UUID, maybe with a colon and a tag. MariaDB: `DOMAIN-SERVER`.
  std::uint64_t number{0};

  /// Each reads the body of a GTID event, and throws StorageError `corrupt`.
  [[nodiscard]] static Gtid read_mysql_event(logs::ByteReader& body);
  [[nodiscard]] static Gtid read_tagged_event(logs::ByteReader& body);
};

/// MySQL's set of transactions, or MariaDB's last transaction of each domain.
class GtidSet {
 public:
  /// Reads what either server shows.
  [[nodiscard]] static GtidSet parse(std::string_view text);
  [[nodiscard]] std::string text() const;
  /// Returns MySQL's set as COM_BINLOG_DUMP_GTID takes it.
  [[nodiscard]] std::string encoded() const;

  void add(const Gtid& gtid);
  [[nodiscard]] bool has_source(const std::string& uuid) const { return ranges_by_source_.contains(uuid); }
  [[nodiscard]] bool shares_source_with(const GtidSet& other) const;

 private:
  std::map<std::string, std::map<std::uint64_t, std::uint64_t>>
      ranges_by_source_;  ///< The first and last numbers, by source.
  std::map<std::string, Gtid> last_gtid_by_domain_;
};

struct BinlogPosition {
  std::string file{};
  std::uint32_t offset{0};  ///< It is 0 while only the GTIDs tell the place.
  /// When the file was created, which tells it from a later file of the same name; 0 if unknown.
  std::uint32_t file_created_unix_seconds{0};
  bool has_gtids{false};  ///< The last transaction had a GTID, so `gtids` stands for this place.
  GtidSet gtids{};

  [[nodiscard]] static BinlogPosition parse(std::string_view text);
  [[nodiscard]] std::string text() const;
};

}  // namespace waybill::mysql
