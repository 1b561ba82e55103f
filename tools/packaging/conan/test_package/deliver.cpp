#include <iostream>
#include <waybill/waybill.hpp>

int main() try {
  const waybill::Store store = waybill::init_store("memory:");
  const auto event = waybill::new_event({"ORDER", "7"}, "ORDER_PAID", "{}");
  (void)store.connect()->append({&event, 1});
  int delivered = 0;
  waybill::HandlerRelay(store).on("ORDER_PAID", [&](const waybill::Event&) { ++delivered; }).drain();
  return delivered == 1 ? 0 : 1;
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
