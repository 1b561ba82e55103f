#pragma once
// A small pool of MySQL connections. If you have a pool already, take two things from this one: each connection keeps
// its outbox and inbox, and a transaction that fails is repeated as a whole.

#include <chrono>
#include <iostream>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>
#include <waybill/backends/mysql.hpp>
#include <waybill/backends/mysql_outbox.hpp>
#include <waybill/error.hpp>

namespace shop {

/// A connection to the server, for one thread at a time. Throws std::runtime_error.
class Database {
 public:
  explicit Database(const waybill::MysqlOptions& login) {
    const unsigned timeout_seconds = 30;
    mysql_options(handle(), MYSQL_OPT_CONNECT_TIMEOUT, &timeout_seconds);
    mysql_options(handle(), MYSQL_OPT_READ_TIMEOUT, &timeout_seconds);
    mysql_options(handle(), MYSQL_SET_CHARSET_NAME, "utf8mb4");
    // Set your client library's options for TLS here. Those in the URL apply only to Waybill's own connections.
    require(mysql_real_connect(handle(), login.host.c_str(), login.user.c_str(), login.password.c_str(),
                               login.database.c_str(), login.port,
                               login.socket.empty() ? nullptr : login.socket.c_str(), 0) != nullptr);
  }

  [[nodiscard]] MYSQL* handle() const { return handle_.get(); }

  /// Returns the first value of the result, or "" if there is none.
  std::string run(const std::string& sql) {
    require(mysql_query(handle(), sql.c_str()) == 0);
    const std::unique_ptr<MYSQL_RES, void (*)(MYSQL_RES*)> result(mysql_store_result(handle()), mysql_free_result);
    require(mysql_errno(handle()) == 0);
    const MYSQL_ROW row = result ? mysql_fetch_row(result.get()) : nullptr;
    return row != nullptr && row[0] != nullptr ? row[0] : "";
  }

  /// Clears what a request has left in the session. That includes the character set, so it is set again.
  [[nodiscard]] bool reset() {
    return mysql_reset_connection(handle()) == 0 && mysql_set_character_set(handle(), "utf8mb4") == 0;
  }

 private:
  void require(bool has_worked) const {
    if (!has_worked) throw std::runtime_error(mysql_error(handle()));
  }

  std::unique_ptr<MYSQL, void (*)(MYSQL*)> handle_{mysql_init(nullptr), mysql_close};
};

struct Connection : Database {
  using Database::Database;
  waybill::MysqlOutbox outbox{handle()};
  waybill::MysqlInbox inbox{handle()};
};

/// Thread-safe. It grows to as many connections as threads use it at once.
class Pool {
 public:
  explicit Pool(waybill::MysqlOptions login) : login_(std::move(login)) {}

  /// Runs `work(connection)` in a transaction. After a std::runtime_error it tries again, for a minute. The work must
  /// be safe to repeat, because a COMMIT whose answer is lost may have succeeded.
  template <class Work>
  void transaction(Work work) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes{1};
    while (true) {
      try {
        // An exception closes the connection, which rolls back. To keep it, roll back and call outbox.rolled_back().
        std::unique_ptr<Connection> connection = take();
        connection->run("START TRANSACTION");
        work(*connection);
        connection->run("COMMIT");
        return give_back(std::move(connection));
      } catch (const waybill::InvalidEvent&) {
        throw;  // Another try would not mend it.
      } catch (const std::runtime_error& error) {
        if (std::chrono::steady_clock::now() >= deadline) throw;
        std::cerr << std::string("trying again after: ") + error.what() + "\n";
        std::this_thread::sleep_for(std::chrono::milliseconds{500});
      }
    }
  }

 private:
  std::unique_ptr<Connection> take() {
    if (const std::lock_guard lock(mutex_); !idle_.empty()) {
      std::unique_ptr<Connection> connection = std::move(idle_.back());
      idle_.pop_back();
      return connection;
    }
    return std::make_unique<Connection>(login_);
  }

  void give_back(std::unique_ptr<Connection> connection) {
    if (!connection->reset()) return;
    const std::lock_guard lock(mutex_);
    idle_.push_back(std::move(connection));
  }

  const waybill::MysqlOptions login_;
  std::mutex mutex_;
  std::vector<std::unique_ptr<Connection>> idle_;
};

}  // namespace shop
