// A plain MySQL connection for `waybill bench`, used by the hand-written baseline and to set up test databases.

#include "baselines/mysql_client.hpp"

#include <stdexcept>

#include "backends/internal/mysql_login.hpp"

namespace waybill::bench {

MysqlClient::MysqlClient(const Url& url) {
  Url named = url;
  if (named.path.empty()) named.path = "/none";
  MysqlOptions options = mysql_options(named, {});
  if (url.path.empty()) options.database.clear();
  // The baseline is the cheapest client, so it encrypts only if the URL asks for that.
  if (options.tls == MysqlTls::preferred && url.option("tls") == nullptr) options.tls = MysqlTls::off;
  options.timeout = std::chrono::hours{1};  // One statement may fill a large table.
  handle_.reset(mysql::log_in(options));
  run("SET time_zone = '+00:00'");
  run("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED");
}

std::vector<MysqlClient::Row> MysqlClient::query(const std::string& sql) {
  MYSQL* mysql = handle_.get();
  if (mysql_real_query(mysql, sql.data(), static_cast<unsigned long>(sql.size())) != 0)
    throw std::runtime_error(sql.substr(0, 60) + "…: " + mysql_error(mysql));
  std::vector<Row> rows;
  const std::unique_ptr<MYSQL_RES, void (*)(MYSQL_RES*)> result(mysql_store_result(mysql), mysql_free_result);
  if (result == nullptr) return rows;
  const unsigned columns = mysql_num_fields(result.get());
  while (const MYSQL_ROW row = mysql_fetch_row(result.get())) {
    const unsigned long* lengths = mysql_fetch_lengths(result.get());
    Row& texts = rows.emplace_back(columns);
    for (unsigned column = 0; column < columns; ++column)
      if (row[column] != nullptr) texts[column].assign(row[column], lengths[column]);
  }
  return rows;
}

std::string MysqlClient::quoted(const std::string& text) {
  std::string escaped(2 * text.size() + 1, '\0');
  escaped.resize(
      mysql_real_escape_string(handle_.get(), escaped.data(), text.data(), static_cast<unsigned long>(text.size())));
  return "'" + escaped + "'";
}

}  // namespace waybill::bench
