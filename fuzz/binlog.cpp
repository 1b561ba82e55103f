// What MySQL and MariaDB send to a replica. The input is read as a run of events, each of the size that its header
// says, and as a value of binary JSON.

#include "features/log/mysql/binlog_parser.hpp"
#include "fuzz.hpp"
#include "waybill/json.hpp"

namespace waybill::fuzz {
namespace {

class Replica final : public mysql::BinlogParser::Handler {
 public:
  explicit Replica(std::string_view log) : log_(log) {}

  std::optional<std::string_view> next_event(Duration /*wait*/) override {
    if (log_.empty()) return std::nullopt;
    return log_.bytes(std::max<std::uint32_t>(1, mysql::EventHeader::of(log_.rest()).size));
  }

  void on_table_map(const mysql::TableMapName& /*name*/, std::string_view body) override {
    images_ = mysql::read_table_map(mysql::ByteReader(body)).column_layouts;
  }

  void on_inserted_rows(mysql::EventType type, std::string_view body, const std::string& transaction,
                        Timestamp /*time*/) override {
    must(!transaction.empty(), "a transaction has a name");
    mysql::RowImages rows(type, body, images_);
    for (std::vector<std::optional<std::string_view>> values; rows.next(values);)
      for (std::size_t at = 0; at < values.size(); ++at)
        for (const char* declared :
             {"", "int(9) unsigned zerofill", "set('a','b''c')", "binary(9)", "uuid", "inet6", "double(9,2)"})
          if (values[at])
            (void)mysql::ColumnValueFormatter(images_[at], declared, mysql::JsonSpacing::none).text(*values[at]);
  }

  void on_table_statement(const mysql::EffectOnTables& /*effect*/, const std::string& /*transaction*/,
                          Timestamp /*time*/) override {}

 private:
  mysql::ByteReader log_;
  std::vector<mysql::ColumnLayout> images_;
};

}  // namespace

void check(std::string_view input) {
  Replica replica(input);
  mysql::BinlogParser parser(replica, {"shop", "outbox"}, {}, {});
  (void)unless_refused<StorageError>([&] {
    while (parser.advance({})) continue;
    return true;
  });
  const mysql::GtidSet& gtids = parser.resume_position().gtids;
  must(mysql::BinlogPosition::parse(parser.resume_position().text()).gtids.encoded() == gtids.encoded(),
       "a place is read back");

  std::string text;
  const bool is_printed = unless_refused<StorageError>([&] {
                            mysql::append_json(text, input, mysql::JsonSpacing::like_select_output);
                            return true;
                          }).has_value();
  must(!is_printed || !utf8_length(text) || !json_fault(text), "binary JSON is printed as JSON");
  (void)mysql::effect_on({"shop", "outbox", true}, "shop", input);
  (void)mysql::FollowedTable{"shop", "outbox"}.follow_renames("shop", input);
  (void)mysql::writes_and_calls_in("shop", input);
}

}  // namespace waybill::fuzz
