// What every ITransport must do, whatever it delivers to. A new transport adds a bed to beds() and nothing else.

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

/// The payload that no transport of these beds can deliver.
constexpr const char* kPoison = "{";

std::vector<std::string> numbers_in(const std::filesystem::path& file) {
  std::vector<std::string> numbers;
  std::ifstream in{file};
  for (std::string line; std::getline(in, line);)
    numbers.push_back(nlohmann::json::parse(line).at("event_no").get<std::string>());
  return numbers;
}

/// A transport with a destination that tells what arrived.
class Bed {
 public:
  virtual ~Bed() = default;
  [[nodiscard]] virtual ITransport& transport() = 0;
  /// Event numbers in the order of their arrival.
  [[nodiscard]] virtual std::vector<std::string> arrived() = 0;
};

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

/// Runs the check over every transport, each in a section of its own.
void for_each_bed(const std::function<void(Bed&)>& check) {
  for (const BedKind& kind : beds()) {
    DYNAMIC_SECTION(kind.name) {
      const auto bed = kind.make();
      check(*bed);
    }
  }
}

using Kinds = std::vector<Outcome::Kind>;
using Names = std::vector<std::string>;

TEST_CASE("a transport gives one outcome per event and keeps their order") {
  for_each_bed([](Bed& bed) {
    const std::vector<Event> events{sample_event("1", "A"), sample_event("2", "B"), sample_event("3", "A"),
                                    sample_event("4", "C"), sample_event("5", "B")};
    CHECK(kinds(bed.transport().deliver(events, kBudget)) == Kinds(5, kDelivered));
    CHECK(bed.arrived() == Names{"1", "2", "3", "4", "5"});
    CHECK(bed.transport().finished().empty());
  });
}

TEST_CASE("an empty batch has no outcomes") {
  for_each_bed([](Bed& bed) {
    CHECK(bed.transport().deliver({}, kBudget).empty());
    CHECK(bed.arrived().empty());
  });
}

TEST_CASE("after an event that was not delivered the rest of its aggregate is not attempted, the others are") {
  for_each_bed([](Bed& bed) {
    const std::vector<Event> events{sample_event("1", "A"), sample_event("2", "B"), sample_event("3", "A", kPoison),
                                    sample_event("4", "A"), sample_event("5", "B"), sample_event("6", "A", kPoison)};
    const auto outcomes = bed.transport().deliver(events, kBudget);
    REQUIRE(outcomes.size() == events.size());
    CHECK(outcomes[0].kind == kDelivered);
    CHECK(outcomes[1].kind == kDelivered);
    CHECK((outcomes[2].kind == Outcome::Kind::retry || outcomes[2].kind == Outcome::Kind::rejected));
    CHECK(outcomes[3].kind == kNotAttempted);
    CHECK(outcomes[4].kind == kDelivered);
    CHECK(outcomes[5].kind == kNotAttempted);
    CHECK(bed.arrived() == Names{"1", "2", "5"});
  });
}

TEST_CASE("the same id in another aggregate type is another aggregate") {
  for_each_bed([](Bed& bed) {
    std::vector<Event> events{sample_event("1", "A", kPoison), sample_event("2", "A")};
    events[1].aggregate_type = "PAYMENT";
    CHECK(bed.transport().deliver(events, kBudget)[1].kind == kDelivered);
  });
}

TEST_CASE("every event that was not delivered has a reason without the payload") {
  for_each_bed([](Bed& bed) {
    const std::vector<Event> events{sample_event("1", "A", kPoison), sample_event("2", "A", R"({"card":"4711"})")};
    for (const Outcome& outcome : bed.transport().deliver(events, kBudget)) {
      CHECK_FALSE(outcome.reason.empty());
      CHECK(outcome.reason.find("4711") == std::string::npos);
    }
  });
}

TEST_CASE("a transport without time returns, and has delivered what it says") {
  for_each_bed([](Bed& bed) {
    const std::vector<Event> events{sample_event("1", "A"), sample_event("2", "B"), sample_event("3", "A")};
    const auto outcomes = bed.transport().deliver(events, Duration{0});
    REQUIRE(outcomes.size() == events.size());
    const Names arrived = bed.arrived();
    for (std::size_t index = 0; index < events.size(); ++index)
      if (outcomes[index].kind == kDelivered)
        CHECK(std::count(arrived.begin(), arrived.end(), events[index].event_no) == 1);
  });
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

TEST_CASE("a failure does not outlive its batch") {
  for_each_bed([](Bed& bed) {
    (void)bed.transport().deliver(std::vector{sample_event("1", "A", kPoison)}, kBudget);
    const auto outcomes = bed.transport().deliver(std::vector{sample_event("2", "A")}, kBudget);
    CHECK(kinds(outcomes) == Kinds{kDelivered});
    CHECK(bed.arrived() == Names{"2"});
  });
}

}  // namespace
}  // namespace waybill::test
