// A service on MySQL or MariaDB. Four threads place orders, each in one transaction with its event. A relay in the same
// process writes one invoice for each order, also if the server restarts meanwhile.
//
// Lines of `ORDER-ID CENTS` on standard input stand for the requests:
//
//   service 'mysql://USER:PASSWORD@127.0.0.1/shop' < orders.txt

#include <array>
#include <cstdint>
#include <future>
#include <optional>
#include <waybill/backends/open.hpp>
#include <waybill/transports/handler_relay.hpp>
#include <waybill/typed.hpp>

#include "pool.hpp"

namespace shop {
namespace {

struct Order {
  std::int64_t id{0};
  std::int64_t cents{0};
};
WAYBILL_EVENT(Order, "ORDER_PLACED", id, cents)

std::string values_of(const Order& order) {
  return "VALUES (" + std::to_string(order.id) + ", " + std::to_string(order.cents) + ")";
}

/// The event's number follows from the order, so a repeated request is a duplicate and changes nothing.
void place(Connection& db, const Order& order) {
  const std::string id = std::to_string(order.id);
  db.run("INSERT INTO orders " + values_of(order) + " ON DUPLICATE KEY UPDATE id = id");
  const auto placed = waybill::new_event("ORDER_PLACED:" + id, {"ORDER", id}, order);
  try {
    db.outbox.append(placed);
  } catch (const waybill::EventConflict&) {
    std::cerr << "order " + id + " exists with another amount, and stays as it is\n";
  }
}

/// An event may arrive twice. The inbox remembers it in the same transaction as the invoice.
void bill(Connection& db, const Order& order, const waybill::Event& event) {
  if (db.inbox.consume_once("billing", event.event_no))
    db.run("INSERT INTO invoices (order_id, cents) " + values_of(order));
}

void create_tables(waybill::MysqlOptions login) {
  const std::string name = std::exchange(login.database, "");
  Database db(login);
  db.run("CREATE DATABASE IF NOT EXISTS `" + name + "`");
  db.run("USE `" + name + "`");
  db.run("CREATE TABLE IF NOT EXISTS orders (id BIGINT PRIMARY KEY, cents BIGINT NOT NULL)");
  db.run("CREATE TABLE IF NOT EXISTS invoices (id SERIAL, order_id BIGINT NOT NULL, cents BIGINT NOT NULL)");
}

std::optional<Order> next_request() {
  static std::mutex mutex;
  const std::lock_guard lock(mutex);
  if (Order order; std::cin >> order.id >> order.cents) return order;
  if (!std::cin.eof()) throw std::invalid_argument("a request must be two numbers: ORDER-ID CENTS");
  return std::nullopt;
}

void serve_requests(Pool& pool) {
  while (const std::optional<Order> order = next_request())
    pool.transaction([&](Connection& db) { place(db, *order); });
}

/// A real service need not wait at its end: its next start delivers what is left.
void report_when_billed(Pool& pool) {
  const auto select = [&](const std::string& what) {
    std::string value;
    pool.transaction([&](Connection& db) { value = db.run("SELECT " + what); });
    return value;
  };
  while (select("COUNT(*) FROM orders WHERE id NOT IN (SELECT order_id FROM invoices)") != "0")
    std::this_thread::sleep_for(std::chrono::milliseconds{100});
  std::cout << select("COUNT(*) FROM orders") << " orders, " << select("COUNT(*) FROM invoices") << " invoices, "
            << select("COALESCE(SUM(cents), 0) FROM invoices") << " cents billed\n";
}

void run(const std::string& url) {
  const waybill::MysqlOptions login = waybill::mysql_options(waybill::Url::parse(url), {});
  create_tables(login);
  Pool pool(login);

  waybill::HandlerRelay relay(waybill::init_store(url));  // It has connections of its own, and reconnects by itself.
  relay.on([&](const Order& order, const waybill::Event& event) {
    pool.transaction([&](Connection& db) { bill(db, order, event); });
  });
  const std::jthread delivering = relay.start();

  std::array<std::future<void>, 4> workers;
  for (auto& worker : workers) worker = std::async(std::launch::async, serve_requests, std::ref(pool));
  for (auto& worker : workers) worker.get();
  report_when_billed(pool);
}

}  // namespace
}  // namespace shop

int main(int argc, char** argv) {
  try {
    if (argc != 2) throw std::invalid_argument("usage: service mysql://USER:PASSWORD@HOST/DATABASE < orders.txt");
    shop::run(argv[1]);
  } catch (const std::exception& error) {
    std::cerr << "service: " << error.what() << '\n';
    return 1;
  }
}
