#pragma once
// A plain PostgreSQL connection for the baseline.

#include <libpq-fe.h>

#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

#include "backends/internal/postgres_login.hpp"

namespace waybill::bench {

/// Thread-confined. Every method throws std::runtime_error.
class PostgresClient {
 public:
  using Row = std::vector<std::string>;  ///< NULL reads as an empty string.

  explicit PostgresClient(const Url& url) : handle_(nullptr, &PQfinish) {
    const PostgresOptions options = postgres_options(url, {});
    handle_.reset(postgres::connect_to(options));
    if (PQstatus(handle_.get()) != CONNECTION_OK)
      throw std::runtime_error(std::string("connect: ") + PQerrorMessage(handle_.get()));
    PQsetNoticeProcessor(
        handle_.get(), [](void* /*data*/, const char* /*notice*/) {}, nullptr);
    if (!options.schema.empty()) set_search_path_sql_ = "SET LOCAL search_path = " + quoted(options.schema) + "; ";
  }

  /// Runs statements in the URL's schema, as one transaction. It sets nothing for the session, which a pooler would
  /// hand on to the user's application.
  std::vector<Row> query(const std::string& sql) {
    const std::unique_ptr<PGresult, decltype(&PQclear)> result(
        PQexec(handle_.get(), (set_search_path_sql_ + sql).c_str()), &PQclear);
    const ExecStatusType status = PQresultStatus(result.get());
    if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK)
      throw std::runtime_error(sql.substr(0, 60) + "…: " + PQerrorMessage(handle_.get()));
    std::vector<Row> rows(static_cast<std::size_t>(PQntuples(result.get())));
    int number = 0;
    for (Row& row : rows) {
      for (int column = 0; column < PQnfields(result.get()); ++column)
        row.emplace_back(PQgetvalue(result.get(), number, column));
      ++number;
    }
    return rows;
  }
  void run(const std::string& sql) { static_cast<void>(query(sql)); }

  /// Returns the text as an escaped SQL literal.
  [[nodiscard]] std::string quoted(const std::string& text) {
    const std::unique_ptr<char, decltype(&PQfreemem)> literal(PQescapeLiteral(handle_.get(), text.data(), text.size()),
                                                              &PQfreemem);
    if (!literal) throw std::runtime_error(PQerrorMessage(handle_.get()));
    return literal.get();
  }

 private:
  std::unique_ptr<PGconn, decltype(&PQfinish)> handle_;
  std::string set_search_path_sql_;
};

}  // namespace waybill::bench
