// Prints the schemes that this program has linked.

#include <iostream>
#include <waybill/backends/builtin.hpp>
#include <waybill/transports/builtin.hpp>

int main() try {
  waybill::BackendRegistry stores{"store"};
  waybill::register_builtin_backends(stores);
  waybill::TransportRegistry transports{"transport"};
  waybill::register_builtin_transports(transports);
  std::cout << stores.schemes() << ", " << transports.schemes() << '\n';
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
