#include "support/plain_client.hpp"

#include <algorithm>
#include <memory>
#include <stdexcept>

namespace waybill::test {

PlainClient::PlainClient(const MysqlOptions& options, const PlainOptions& plain) : handle_(mysql_init(nullptr)) {
  ::mysql_options(handle_, MYSQL_SET_CHARSET_NAME, plain.charset);
  if (mysql_real_connect(handle_, options.host.c_str(), options.user.c_str(), options.password.c_str(),
                         options.database.empty() ? nullptr : options.database.c_str(), options.port, nullptr,
                         plain.flags) != nullptr)
    return;
  const std::string message = mysql_error(handle_);
  mysql_close(handle_);
  throw std::runtime_error("plain client: connect: " + message);
}

PlainClient::~PlainClient() { mysql_close(handle_); }

std::string PlainClient::value(const std::string& sql) {
  if (mysql_real_query(handle_, sql.data(), static_cast<unsigned long>(sql.size())) != 0) fail(sql);
  MYSQL_RES* result = mysql_store_result(handle_);
  if (result == nullptr) {
    if (mysql_field_count(handle_) != 0) fail(sql);
    return {};
  }
  const MYSQL_ROW row = mysql_fetch_row(result);
  std::string first = row == nullptr || row[0] == nullptr ? "" : std::string(row[0], *mysql_fetch_lengths(result));
  mysql_free_result(result);
  return first;
}

unsigned PlainClient::attempt(const std::string& sql) {
  if (mysql_real_query(handle_, sql.data(), static_cast<unsigned long>(sql.size())) == 0)
    mysql_free_result(mysql_store_result(handle_));
  return mysql_errno(handle_);
}

// MySQL 9 fails a query of information_schema.processlist while any session's statement holds an emoji.
std::vector<std::string> PlainClient::other_sessions(const std::function<bool(const MysqlSession&)>& wanted) {
  enum Column { kId, kUser, kHost, kDatabase, kCommand, kTime, kState, kInfo };
  const std::string own_id = std::to_string(mysql_thread_id(handle_));
  const std::string database = value("SELECT DATABASE()");
  const std::string sql = "SHOW FULL PROCESSLIST";
  if (mysql_real_query(handle_, sql.data(), static_cast<unsigned long>(sql.size())) != 0) fail(sql);
  const std::unique_ptr<MYSQL_RES, decltype(&mysql_free_result)> list(mysql_store_result(handle_), mysql_free_result);
  if (list == nullptr) fail(sql);
  std::vector<std::string> ids;
  while (const MYSQL_ROW row = mysql_fetch_row(list.get())) {
    const auto text = [&](Column column) { return std::string(row[column] == nullptr ? "" : row[column]); };
    const MysqlSession session{text(kId),      text(kUser),  text(kDatabase) == database,
                               text(kCommand), text(kState), text(kInfo)};
    if (session.id != own_id && wanted(session)) ids.push_back(session.id);
  }
  std::sort(ids.begin(), ids.end(), [](const auto& a, const auto& b) { return std::stoull(a) < std::stoull(b); });
  return ids;
}

void PlainClient::fail(const std::string& doing) const {
  throw std::runtime_error("plain client: " + doing + ": " + mysql_error(handle_));
}

std::string value_of(const MysqlOptions& options, const std::string& sql) { return PlainClient(options).value(sql); }

}  // namespace waybill::test
