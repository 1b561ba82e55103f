// What every ITransport must do, whatever it delivers to. A new transport adds a bed to beds() and nothing else.

#include "waybill/transport_contract.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>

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
#include "transports/zmq_fixture.hpp"
#endif

namespace waybill::test {
namespace {

constexpr const char* kPoison = testing::kUndeliverablePayload;

std::vector<std::string> numbers_in(const std::filesystem::path& file) {
  std::vector<std::string> numbers;
  std::ifstream in{file};
  for (std::string line; std::getline(in, line);)
    numbers.push_back(nlohmann::json::parse(line).at("event_no").get<std::string>());
  return numbers;
}

using Bed = testing::TransportUnderTest;

class LineBed final : public Bed {
 public:
  LineBed()
      : file_(dir_.path() / "out.ndjson"),
        fd_(::open(file_.c_str(), O_WRONLY | O_CREAT, 0600)),
        transport_(make_line_transport(std::make_shared<LineSink>(fd_), LineFormat::event)) {}
  ~LineBed() override { ::close(fd_); }

  [[nodiscard]] ITransport& transport() override { return *transport_; }
  [[nodiscard]] std::vector<std::string> arrived() override { return numbers_in(file_); }

 private:
  TempDir dir_;
  std::filesystem::path file_;
  int fd_;
  std::unique_ptr<ITransport> transport_;
};

class HandlerBed final : public Bed {
 public:
  HandlerBed() {
    auto handlers = std::make_shared<HandlerMap>();
    handlers->add("*", [this](const Event& event) {
      if (event.event_payload == kPoison) throw std::runtime_error("poison");
      arrived_.push_back(event.event_no);
    });
    transport_ = make_handler_transport(handlers);
  }

  [[nodiscard]] ITransport& transport() override { return *transport_; }
  [[nodiscard]] std::vector<std::string> arrived() override { return arrived_; }

 private:
  std::vector<std::string> arrived_;
  std::unique_ptr<ITransport> transport_;
};

/// A shell that appends its input to a file.
class ExecBed final : public Bed {
 public:
  ExecBed() : file_(dir_.path() / "out.ndjson") {
    ExecOptions options;
    options.command = {"sh", "-c", "cat >> '" + file_.string() + "'"};
    options.format = LineFormat::event;
    transport_ = make_exec_transport(options);
  }

  [[nodiscard]] ITransport& transport() override { return *transport_; }
  [[nodiscard]] std::vector<std::string> arrived() override { return numbers_in(file_); }

 private:
  TempDir dir_;
  std::filesystem::path file_;
  std::unique_ptr<ITransport> transport_;
};

#ifdef WAYBILL_WITH_HTTP
/// A server that takes everything; one request at a time, as the others do.
class HttpBed final : public Bed {
 public:
  explicit HttpBed(HttpMode mode) : server_([](const HttpRequest&) { return http_reply(204); }) {
    HttpOptions options;
    options.target = Url::parse(server_.url());
    options.mode = mode;
    options.concurrency = 1;
    transport_ = make_http_transport(options);
  }

  [[nodiscard]] ITransport& transport() override { return *transport_; }
  [[nodiscard]] std::vector<std::string> arrived() override {
    std::vector<std::string> numbers;
    for (const HttpRequest& request : server_.requests()) {
      if (const auto id = request.headers.find("ce-id"); id != request.headers.end()) {
        numbers.push_back(id->second);
        continue;
      }
      const auto body = nlohmann::json::parse(request.body);
      for (const auto& event : body.is_array() ? body : nlohmann::json::array({body}))
        numbers.push_back(event.at("id").get<std::string>());
    }
    return numbers;
  }

 private:
  HttpServer server_;
  std::unique_ptr<ITransport> transport_;
};
#endif

#ifdef WAYBILL_WITH_ZMQ
/// A publisher and a subscriber that is there from the start.
class ZmqPubBed final : public Bed {
 public:
  ZmqPubBed() : reader_(publisher_.url()) { reader_.join(); }

  [[nodiscard]] ITransport& transport() override { return publisher_.transport(); }
  [[nodiscard]] std::vector<std::string> arrived() override {
    reader_.settle();
    return reader_.numbers();
  }

 private:
  PublisherBed publisher_;
  Reader reader_;
};

/// A route that one subscriber must acknowledge; it is a thread of its own.
class ZmqAckBed final : public Bed {
 public:
  ZmqAckBed() : acks_({"a"}), member_(acks_.url(), "a") { acks_.wait_for_members(); }

  [[nodiscard]] ITransport& transport() override { return *acks_.transport; }
  [[nodiscard]] std::vector<std::string> arrived() override {
    std::vector<std::string> numbers = member_.numbers();
    numbers.erase(numbers.begin());  // the one that showed that it is there
    return numbers;
  }

 private:
  AckBed acks_;
  Member member_;
};
#endif

struct BedKind {
  const char* name;
  std::function<std::unique_ptr<Bed>()> make;
};

std::vector<BedKind> beds() {
  std::vector<BedKind> kinds{{"exec", [] { return std::make_unique<ExecBed>(); }},
                             {"line", [] { return std::make_unique<LineBed>(); }},
                             {"handler", [] { return std::make_unique<HandlerBed>(); }}};
#ifdef WAYBILL_WITH_HTTP
  kinds.push_back({"http binary", [] { return std::make_unique<HttpBed>(HttpMode::binary); }});
  kinds.push_back({"http structured", [] { return std::make_unique<HttpBed>(HttpMode::structured); }});
  kinds.push_back({"http batch", [] { return std::make_unique<HttpBed>(HttpMode::batch); }});
#endif
#ifdef WAYBILL_WITH_ZMQ
  kinds.push_back({"zmq+pub", [] { return std::make_unique<ZmqPubBed>(); }});
  kinds.push_back({"zmq+ack", [] { return std::make_unique<ZmqAckBed>(); }});
#endif
  return kinds;
}

TEST_CASE("every transport keeps the contract") {
  for (const BedKind& kind : beds()) {
    DYNAMIC_SECTION(kind.name) { CHECK(testing::check_transport(kind.make, kBudget) == testing::Violations{}); }
  }
}

TEST_CASE("the contract finds a transport that goes on behind a failed event") {
  struct Careless final : Bed, ITransport {
    ITransport& transport() override { return *this; }
    std::vector<std::string> arrived() override { return numbers; }
    std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
      std::vector<Outcome> outcomes;
      for (const Event& event : events) {
        outcomes.push_back(event.event_payload == kPoison ? Outcome::retry("bad") : Outcome::delivered());
        if (event.event_payload != kPoison) numbers.push_back(event.event_no);
      }
      return outcomes;
    }
    std::vector<std::string> numbers;
  };
  CHECK_THAT(testing::check_transport([] { return std::make_unique<Careless>(); }).at(0),
             Catch::Matchers::StartsWith("an event that fails stops its aggregate: expected not_attempted"));
}

TEST_CASE("a transport is closed at once, whatever it could not deliver") {
  for (const BedKind& kind : beds()) {
    DYNAMIC_SECTION(kind.name) {
      CHECK(eventually([&] {
        auto bed = kind.make();
        (void)bed->transport().deliver(std::vector{sample_event("1", "A", kPoison), sample_event("2", "B")}, kBudget);
        // A transport that waits for one of its time-outs does so in every try.
        return time_of([&] { bed.reset(); }) < std::chrono::seconds{5};
      }));
    }
  }
}

}  // namespace
}  // namespace waybill::test
