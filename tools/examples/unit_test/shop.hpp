#pragma once
// The code under test. In production, its outbox is one such as MysqlOutbox, and a HandlerRelay runs its handlers.

#include <functional>
#include <string>
#include <waybill/transports/handler.hpp>
#include <waybill/typed.hpp>

namespace shop {

struct OrderPaid {
  std::string customer;
  int cents{0};
  bool operator==(const OrderPaid&) const = default;
};
WAYBILL_EVENT(OrderPaid, "ORDER_PAID", customer, cents)

template <class Outbox>
void pay(Outbox& outbox, const std::string& order, const std::string& customer, int cents) {
  if (cents > 0) waybill::append_event(outbox, {"ORDER", order}, OrderPaid{customer, cents});
}

/// Returns false while the mail server is down.
using SendReceipt = std::function<bool(const std::string& customer)>;

inline waybill::HandlerMap handlers(const SendReceipt& send_receipt) {
  waybill::HandlerMap map;
  map.add([send_receipt](const OrderPaid& paid) {
    if (paid.customer.empty()) throw waybill::RejectEvent("no customer");
    if (!send_receipt(paid.customer)) throw waybill::DependencyDown("the mail server is down");
  });
  return map;
}

}  // namespace shop
