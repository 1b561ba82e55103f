// An application's unit test, which needs one header and only the library of the stores.

#include <waybill/backends/testing.hpp>

int main() {
  waybill::testing::TestRelay relay;
  relay.destination().fail_next(1);
  relay.append(waybill::new_event("paid-7", {"ORDER", "7"}, "ORDER_PAID", "{}"));
  return relay.run() == 0 && relay.run_for(std::chrono::minutes{1}) == 1 ? 0 : 1;
}
