// A subscriber whose name server is slow.

#include <dlfcn.h>
#include <netdb.h>

#include <string_view>
#include <thread>

#include "transports/zmq_fixture.hpp"

/// Takes the place of the C library's function in this program. One name takes longer than a handshake may.
// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): the library's names are reserved.
extern "C" int getaddrinfo(const char* name, const char* port, const addrinfo* hints, addrinfo** found) {
  static const auto real = reinterpret_cast<decltype(&getaddrinfo)>(::dlsym(RTLD_NEXT, "getaddrinfo"));
  if (name == nullptr || std::string_view{name} != "slow-name.test") return real(name, port, hints, found);
  std::this_thread::sleep_for(std::chrono::milliseconds{5200});
  return real("127.0.0.1", port, hints, found);
}

namespace waybill::test {
namespace {

TEST_CASE("a slow DNS lookup of a publisher does not count towards the handshake timeout") {
  PublisherBed bed;
  bed.options.endpoint = "tcp://127.0.0.1:0";
  bed.options.replay.clear();
  bed.restart();
  Reader reader("zmq+pub://slow-name.test:" + bed.log.word_after("publishing on tcp://127.0.0.1:") + "?insecure=yes");
  reader.join();
  bed.publish("E", 1, 1);
  CHECK(reader.get(1));
}

}  // namespace
}  // namespace waybill::test
