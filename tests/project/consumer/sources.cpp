// A program outside the project that links waybill::sources, with the libraries that its readers of messages need.

#include "waybill/transports/sources.hpp"

int main() {
  try {
    (void)waybill::broker_source({.url = "no-such-broker://localhost/orders"});
  } catch (const waybill::ConfigError&) {
    return 0;
  }
  return 1;
}
