#include <SQLiteCpp/SQLiteCpp.h>

#include <iostream>
#include <waybill/typed.hpp>
#include <waybill/waybill.hpp>

struct OrderPlaced {
  std::string customer;
};
WAYBILL_EVENT(OrderPlaced, "ORDER_PLACED", customer)

void announce(const OrderPlaced& order) { std::cout << order.customer << " has placed an order\n"; }

int main() {
  waybill::HandlerRelay relay(waybill::init_store("sqlite:shop.db"));  // creates Waybill's tables
  SQLite::Database db("shop.db", SQLite::OPEN_READWRITE);
  waybill::SqliteOutbox::configure(db.getHandle());

  SQLite::Transaction transaction(db, SQLite::TransactionBehavior::IMMEDIATE);
  db.exec("CREATE TABLE IF NOT EXISTS orders (id, customer); INSERT INTO orders VALUES (7, 'Ada')");
  waybill::append_event(waybill::SqliteOutbox(db.getHandle()), {"ORDER", "7"}, OrderPlaced{"Ada"});
  transaction.commit();  // the order and its event, or neither

  relay.on(announce).drain();
}
