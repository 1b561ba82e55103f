// The other half of the contract: destinations that are down, or stand still.

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <fstream>
#include <functional>
#include <memory>
#include <thread>

#include "support/catch.hpp"
#include "support/temp_dir.hpp"
#include "transports/sample_events.hpp"
#include "waybill/transports/exec.hpp"
#include "waybill/transports/handler.hpp"
#ifdef WAYBILL_WITH_HTTP
#include "transports/http_server.hpp"
#include "waybill/transports/http.hpp"
#endif
#include "waybill/transports/stdout.hpp"
#ifdef WAYBILL_WITH_ZMQ
#include "transports/zmq_ack_bed.hpp"
#endif

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using Kind = Outcome::Kind;

/// A transport and what it leads to; either may be replaced.
struct Way {
  std::shared_ptr<void> destination;
  std::unique_ptr<ITransport> transport;  ///< ends first
};

struct Trouble {
  const char* name;
  std::function<Way()> make;
};

void for_each(const std::vector<Trouble>& troubles, const std::function<void(Way&)>& check) {
  for (const Trouble& trouble : troubles) {
    DYNAMIC_SECTION(trouble.name) {
      Way way = trouble.make();
      check(way);
    }
  }
}

Way exec_way(std::vector<std::string> command) {
  ExecOptions options;
  options.command = std::move(command);
  options.time_limit = kForever;
  return {nullptr, make_exec_transport(options)};
}

/// A pipe that nobody reads, or whose reader is gone.
Way pipe_way(bool has_reader) {
  std::signal(SIGPIPE, SIG_IGN);
  int fds[2];
  REQUIRE(::pipe2(fds, O_CLOEXEC) == 0);
  if (!has_reader) ::close(fds[0]);
  const auto close_all = [reader = has_reader ? fds[0] : -1, writer = fds[1]](void*) {
    ::close(writer);
    if (reader >= 0) ::close(reader);
  };
  return {std::shared_ptr<void>(nullptr, close_all),
          make_line_transport(std::make_shared<LineSink>(fds[1]), LineFormat::event)};
}

#ifdef WAYBILL_WITH_HTTP
std::unique_ptr<ITransport> http_transport(const std::string& url) {
  HttpOptions options;
  options.target = Url::parse(url);
  options.timeout = kForever;
  return make_http_transport(options);
}
#endif

// Fan-out and C++ functions are never down: the one is delivered when it is handed over, the others are part of us.
std::vector<Trouble> down() {
  std::vector<Trouble> troubles{{"exec", [] { return exec_way({"/nowhere/at-all"}); }},
                                {"line", [] { return pipe_way(false); }}};
#ifdef WAYBILL_WITH_HTTP
  troubles.push_back({"http", [] {
                        const std::string url = HttpServer([](const HttpRequest&) { return http_reply(204); }).url();
                        return Way{nullptr, http_transport(url)};
                      }});
#endif
#ifdef WAYBILL_WITH_ZMQ
  troubles.push_back({"zmq+ack", [] {
                        auto bed = std::make_shared<AckBed>(std::vector<std::string>{"away"});
                        return Way{bed, std::move(bed->transport)};
                      }});
#endif
  return troubles;
}

// Fan-out waits for nobody.
std::vector<Trouble> standing_still() {
  std::vector<Trouble> troubles{{"exec",
                                 [] {
                                   return exec_way({"sleep", "3600"});
                                 }},
                                {"line", [] { return pipe_way(true); }},
                                {"handler", [] {
                                   const auto handlers = std::make_shared<HandlerMap>();
                                   handlers->add("*", [](const Event&) { std::this_thread::sleep_for(200ms); });
                                   return Way{nullptr, make_handler_transport(handlers)};
                                 }}};
#ifdef WAYBILL_WITH_HTTP
  troubles.push_back({"http", [] {
                        const auto server =
                            std::make_shared<HttpServer>([](const HttpRequest&) { return http_reply(204); });
                        server->hold(true);
                        return Way{server, http_transport(server->url())};
                      }});
#endif
#ifdef WAYBILL_WITH_ZMQ
  troubles.push_back({"zmq+ack", [] {
                        struct Stubborn {
                          AckBed bed{{"a"}};
                          Member member{bed.url(), "a", [](const ReceivedEvent& event) {
                                          if (event.event_no != "hello") throw std::runtime_error("never");
                                        }};
                        };
                        const auto stubborn = std::make_shared<Stubborn>();
                        stubborn->bed.wait_for_members();
                        return Way{stubborn, std::move(stubborn->bed.transport)};
                      }});
#endif
  return troubles;
}

TEST_CASE("a destination that is down costs no event an attempt") {
  for_each(down(), [](Way& way) {
    const std::vector<Event> events{sample_event("1", "A"), sample_event("2", "A"), sample_event("3", "B")};
    for (int round = 0; round < 3; ++round) {
      const std::vector<Outcome> outcomes = way.transport->deliver(events, kBudget);
      REQUIRE(outcomes.size() == events.size());
      CHECK(outcomes[0].kind == Kind::unavailable);
      CHECK_FALSE(outcomes[0].reason.empty());
      for (const Outcome& outcome : outcomes)
        CHECK((outcome.kind == Kind::unavailable || outcome.kind == Kind::not_attempted));
    }
  });
}

TEST_CASE("a destination that stands still costs the batch's time and no more, and nothing is given up") {
  for_each(standing_still(), [](Way& way) {
    const std::vector<Event> events = sample_events(100, "\"" + std::string(10'000, 'x') + "\"");
    const std::vector<Outcome> outcomes = way.transport->deliver(events, 500ms);
    way.transport.reset();
    REQUIRE(outcomes.size() == events.size());
    CHECK(outcomes.back().kind != Kind::delivered);
    // The budget has room for the start of three handlers.
    const auto is_delivered = [](const Outcome& one) { return one.kind == Kind::delivered; };
    CHECK(std::count_if(outcomes.begin(), outcomes.end(), is_delivered) <= 3);
    for (const Outcome& outcome : outcomes) CHECK(outcome.kind != Kind::rejected);
  });
}

}  // namespace
}  // namespace waybill::test
