// What users can get wrong in ZeroMQ's URLs, key files and state files, and what they are told then.

#include <atomic>
#include <filesystem>

#include "transports/internal/trial.hpp"
#include "transports/zmq_fixture.hpp"
#include "waybill/transports/curve_keys.hpp"

namespace waybill::test::zmq_options {

using Catch::Contains;
using Endpoints = std::vector<std::string>;

/// Opens a relay's URL as `--check` does, and returns where it would listen.
Endpoints endpoints_of(const std::string& url) {
  Endpoints endpoints;
  TransportRegistry registry{"transport"};
  register_trial_transports(registry, [&](const std::string& endpoint) { endpoints.push_back(endpoint); });
  OpenContext context;
  context.open_store = [] { return make_memory_repository(); };
  (void)registry.open(url, context);
  return endpoints;
}

TEST_CASE("a ZeroMQ URL that names no endpoint is refused with the right form") {
  for (const char* url : {"zmq+pub+ipc://run/events", "zmq+pub+ipc:events"})
    CHECK_THROWS_WITH(Reader(url), Contains("takes an absolute path"));
  for (const char* url :
       {"zmq+pub:", "zmq+pub://127.0.0.1", "zmq+pub://127.0.0.1:5556/events", "zmq+pub://ada@127.0.0.1:5556"})
    CHECK_THROWS_WITH(Reader(url), Contains("takes an address and a port"));
  CHECK_THROWS_WITH(Reader("zmq+sub://127.0.0.1:5556"), Contains("can't be subscribed to"));
}

TEST_CASE("the replay socket is beside the publisher's, unless the URL names another or none") {
  CHECK(endpoints_of("zmq+pub://localhost:5556") == Endpoints{"tcp://127.0.0.1:0", "tcp://127.0.0.1:5556"});
  CHECK(endpoints_of("zmq+pub+ipc:///run/a") == Endpoints{"ipc:///run/a.replay", "ipc:///run/a"});
  CHECK(endpoints_of("zmq+pub+ipc:///run/a?replay=/run/b") == Endpoints{"ipc:///run/b", "ipc:///run/a"});
  CHECK(endpoints_of("zmq+pub+ipc:///run/a?replay=no") == Endpoints{"ipc:///run/a"});
}

TEST_CASE("socket_mode is three octal digits") {
  for (const std::string mode : {"66", "4755", "0680"})
    CHECK_THROWS_WITH(endpoints_of("zmq+pub+ipc:///run/a?socket_mode=" + mode), Contains("three octal digits"));
  CHECK_NOTHROW(endpoints_of("zmq+pub+ipc:///run/a?socket_mode=660"));
}

TEST_CASE("neither side warns of anything with a plain endpoint") {
  PublisherBed bed;
  std::atomic<int> warnings{0};
  bed.options.log = [&, log = bed.log.sink()](LogLevel level, std::string_view line) {
    warnings += level == LogLevel::warning ? 1 : 0;
    log(level, line);
  };
  const bool is_tcp = GENERATE(true, false);
  if (is_tcp) bed.options.endpoint = bed.options.replay = "tcp://127.0.0.1:0";
  bed.restart();
  SubscriberOptions options;
  options.log = bed.options.log;
  Reader(is_tcp ? "zmq+pub://" + bed.log.word_after("publishing on tcp://") : bed.url(), options).join();
  bed.stop();
  CHECK(warnings == 0);
}

TEST_CASE("a socket's folder that is not there is named") {
  PublisherBed bed;
  bed.options.endpoint = "ipc://" + bed.path("none/pub");
  CHECK_THROWS_WITH(bed.restart(), Contains("must be there and writable"));
}

TEST_CASE("keys allow an address on a network, come in pairs, and may stand among blank lines and comments") {
  PublisherBed bed;
  const CurveKeys keys = make_curve_keys();
  write_file(bed.path("own"), "\n# ours\r\n \t\r\npublic " + keys.public_key + "\nsecret " + keys.secret_key + "\n");
  write_file(bed.path("clients"), "\n# a till\n" + keys.public_key + "\n");
  CHECK_NOTHROW(endpoints_of("zmq+pub://0.0.0.0:5556?curve_key_file=" + bed.path("own")));
  CHECK_THROWS_WITH(Reader(bed.url() + "?curve_key_file=" + bed.path("own")), Contains("go together"));
  CHECK_THROWS_WITH(Reader(bed.url() + "?server_key=" + bed.path("own")), Contains("go together"));
  bed.options.curve_key_file = bed.path("own");
  bed.options.clients_file = bed.path("clients");
  bed.restart();
  CHECK_FALSE(bed.log.hold("nobody is let in"));
  write_file(bed.path("clients"), "half a key\n");
  bed.restart();
  CHECK(bed.log.hold("holds a line that is no public key"));
}

TEST_CASE("a subscriber needs a function for its events, and at most 100 prefixes") {
  const PublisherBed bed;
  CHECK_THROWS_WITH(make_subscriber(bed.url(), {}, {}), Contains("needs a function"));
  SubscriberOptions options;
  options.topics.assign(101, "a");
  CHECK_THROWS_WITH(Reader(bed.url(), options), Contains("at most 100"));
}

TEST_CASE("a state file without a position is refused") {
  const PublisherBed bed;
  SubscriberOptions options;
  options.state_file = bed.path("state");
  for (const char* text : {"", "5.7", "epoch soon"}) {
    write_file(options.state_file, text);
    CHECK_THROWS_WITH(Reader(bed.url(), options), Contains("holds no position"));
  }
}

TEST_CASE("a position that can't be written or synced is an error, and replaces no state file") {
  const PublisherBed bed;
  SubscriberOptions options;
  options.state_file = bed.path("state");
  if (GENERATE(true, false))
    std::filesystem::create_directory(bed.path("state.new"));
  else
    std::filesystem::create_symlink("/dev/null", bed.path("state.new"));
  Reader reader(bed.url(), options);
  CHECK_THROWS_WITH(reader.get(1), Contains("can't write"));
  CHECK_FALSE(std::filesystem::exists(options.state_file));
}

}  // namespace waybill::test::zmq_options
