// What the line transport does with real descriptors: pipes, full devices, torn lines.

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <future>
#include <nlohmann/json.hpp>
#include <sstream>
#include <thread>

#include "support/catch.hpp"
#include "support/process.hpp"
#include "support/temp_dir.hpp"
#include "transports/sample_events.hpp"
#include "waybill/codec.hpp"
#include "waybill/transports/stdout.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;
using Kind = Outcome::Kind;

constexpr int kPipeBytes = 4096;

/// A pipe. SIGPIPE has its default action, so the test ends if the transport raises it.
class Pipe {
 public:
  enum class Size { usual, smallest, of_socket };
  explicit Pipe(Size size = Size::usual) {
    std::signal(SIGPIPE, SIG_DFL);
    REQUIRE((size == Size::of_socket ? ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds_)
                                     : ::pipe2(fds_, O_CLOEXEC)) == 0);
    if (size == Size::smallest) REQUIRE(::fcntl(fds_[1], F_SETPIPE_SZ, kPipeBytes) == kPipeBytes);
  }
  ~Pipe() {
    close_reader();
    close_writer();
  }
  Pipe(const Pipe&) = delete;
  Pipe& operator=(const Pipe&) = delete;

  [[nodiscard]] int writer() const { return fds_[1]; }
  void close_reader() { close(fds_[0]); }
  void close_writer() { close(fds_[1]); }
  /// Up to `limit` bytes, or all until the writer is closed.
  [[nodiscard]] std::string read(std::size_t limit = SIZE_MAX) const {
    std::string text;
    char buffer[1000];
    while (text.size() < limit) {
      const ssize_t count = ::read(fds_[0], buffer, std::min(sizeof buffer, limit - text.size()));
      if (count <= 0) break;
      text.append(buffer, static_cast<std::size_t>(count));
    }
    return text;
  }

  [[nodiscard]] std::future<std::string> read_meanwhile() const {
    return std::async(std::launch::async, [this] { return read(); });
  }

 private:
  static void close(int& fd) {
    if (fd >= 0) ::close(fd);
    fd = -1;
  }
  int fds_[2]{-1, -1};
};

std::unique_ptr<ITransport> line_transport(int fd, LineFormat format = LineFormat::event) {
  return make_line_transport(std::make_shared<LineSink>(fd), format);
}

std::vector<std::string> lines_of(const std::string& text) {
  std::vector<std::string> lines;
  std::istringstream in{text};
  for (std::string line; std::getline(in, line);) lines.push_back(line);
  return lines;
}

std::size_t count_kind(const std::vector<Outcome>& outcomes, Kind kind) {
  return static_cast<std::size_t>(
      std::count_if(outcomes.begin(), outcomes.end(), [kind](const Outcome& outcome) { return outcome.kind == kind; }));
}

/// Every line is whole JSON, and the last one ended.
void check_whole_lines(const std::string& text) {
  REQUIRE_FALSE(text.empty());
  CHECK(text.back() == '\n');
  for (const std::string& line : lines_of(text)) CHECK(is_valid_json(line));
}

/// While it lives, no file of this process grows beyond `bytes`: a disk that is full in the middle of a line.
class FileSizeLimit {
 public:
  explicit FileSizeLimit(rlim_t bytes) {
    std::signal(SIGXFSZ, SIG_IGN);
    REQUIRE(::getrlimit(RLIMIT_FSIZE, &before_) == 0);
    const rlimit limit{bytes, before_.rlim_max};
    REQUIRE(::setrlimit(RLIMIT_FSIZE, &limit) == 0);
  }
  ~FileSizeLimit() { ::setrlimit(RLIMIT_FSIZE, &before_); }
  FileSizeLimit(const FileSizeLimit&) = delete;
  FileSizeLimit& operator=(const FileSizeLimit&) = delete;

 private:
  rlimit before_{};
};

TEST_CASE("each format is the codec's line") {
  const Event event = sample_event("E1", "A", "{\n  \"text\": \"two\\nlines\"\n}");
  const std::vector<std::pair<LineFormat, std::string>> expected{{LineFormat::cloudevents, to_cloudevent(event)},
                                                                 {LineFormat::event, to_json(event)},
                                                                 {LineFormat::payload, to_payload_line(event)}};
  for (const auto& [format, line] : expected) {
    Pipe pipe;
    auto received = pipe.read_meanwhile();
    const auto outcomes = line_transport(pipe.writer(), format)->deliver(std::vector{event}, kBudget);
    CHECK(outcomes.at(0).kind == Kind::delivered);
    pipe.close_writer();
    CHECK(received.get() == line + "\n");
  }
}

TEST_CASE("an event that is no JSON is rejected in every format and costs the others nothing") {
  for (const LineFormat format : {LineFormat::cloudevents, LineFormat::event, LineFormat::payload}) {
    Pipe pipe;
    auto received = pipe.read_meanwhile();
    const std::vector<Event> events{sample_event("1", "A"), sample_event("2", "B", R"({"a":)"), sample_event("3", "C")};
    const auto outcomes = line_transport(pipe.writer(), format)->deliver(events, kBudget);
    CHECK(outcomes[0].kind == Kind::delivered);
    CHECK(outcomes[1].kind == Kind::rejected);
    CHECK_THAT(outcomes[1].reason, Contains("event_payload"));
    CHECK(outcomes[2].kind == Kind::delivered);
    pipe.close_writer();
    CHECK(lines_of(received.get()).size() == 2);
  }
}

TEST_CASE("a row whose text is not UTF-8 is rejected, and not sent with replacements") {
  Pipe pipe;
  std::vector<Event> events = sample_events(2);
  events[0].topic = "a\xFF";
  events[1].event_headers = "{\"a\":\"\xFF\"}";
  CHECK(count_kind(line_transport(pipe.writer())->deliver(events, kBudget), Kind::rejected) == 2);
}

TEST_CASE("a reader that is gone makes the destination unavailable and the transport finished") {
  Pipe pipe;
  pipe.close_reader();
  const auto transport = line_transport(pipe.writer());
  const std::vector<Event> events{sample_event("1", "A"), sample_event("2", "A"), sample_event("3", "B")};
  for (int round = 0; round < 2; ++round) {
    const auto outcomes = transport->deliver(events, kBudget);
    REQUIRE(outcomes.size() == 3);
    CHECK(outcomes[0].kind == Kind::unavailable);
    CHECK(outcomes[0].reason == "the reader of standard output is gone");
    CHECK(outcomes[1].kind == Kind::not_attempted);
    CHECK(outcomes[2].kind == Kind::unavailable);
    CHECK(transport->finished() == "the reader of standard output is gone");
  }
}

TEST_CASE("an event that is no JSON is not judged before those in front of it are delivered") {
  Pipe pipe;
  pipe.close_reader();
  const std::vector<Event> events{sample_event("1", "A"), sample_event("2", "A", "{")};
  const auto outcomes = line_transport(pipe.writer())->deliver(events, kBudget);
  CHECK(outcomes[0].kind == Kind::unavailable);
  CHECK(outcomes[1].kind == Kind::not_attempted);
}

TEST_CASE("a reader that goes in the middle: the lines that it has read whole were delivered, and no other") {
  using Size = Pipe::Size;
  const Size size = GENERATE(Size::usual, Size::smallest, Size::of_socket);
  Pipe pipe{size};
  const auto events = sample_events(40);
  std::string received;
  std::thread reader{[&] {
    received = pipe.read(10 * (to_json(events[0]).size() + 1) + 20);
    pipe.close_reader();
  }};
  const auto transport = line_transport(pipe.writer());
  const auto outcomes = transport->deliver(events, kBudget);
  reader.join();
  const std::size_t delivered = count_kind(outcomes, Kind::delivered);
  CHECK(lines_of(received).size() == 11);
  CHECK((size == Size::of_socket ? delivered <= 10 : delivered == 10));
  CHECK(count_kind(outcomes, Kind::unavailable) == events.size() - delivered);
  CHECK(transport->finished() == "the reader of standard output is gone");
}

TEST_CASE("the wait for an output ends when its reader has read all, or is gone") {
  Pipe pipe;
  REQUIRE(::write(pipe.writer(), "a\nb\n", 4) == 4);
  const std::size_t bytes = GENERATE(2U, 4U);
  const std::jthread reader{[&] {
    (void)pipe.read(bytes);
    pipe.close_reader();
  }};
  CHECK(wait_until_output_is_taken(pipe.writer(), kBudget) == (bytes == 4 ? 0 : EPIPE));
}

TEST_CASE("a full device is unavailable, not the end") {
  const int fd = ::open("/dev/full", O_WRONLY | O_CLOEXEC);
  REQUIRE(fd >= 0);
  const auto transport = line_transport(fd);
  const auto outcomes = transport->deliver(sample_events(3), kBudget);
  CHECK(count_kind(outcomes, Kind::unavailable) == 3);
  CHECK_THAT(outcomes[0].reason, Contains("No space left on device"));
  CHECK(transport->finished().empty());
  ::close(fd);
}

TEST_CASE("a closed descriptor ends the transport") {
  Pipe pipe;
  const int fd = pipe.writer();
  const auto transport = line_transport(fd);
  pipe.close_writer();
  CHECK(count_kind(transport->deliver(sample_events(2), kBudget), Kind::unavailable) == 2);
  CHECK(transport->finished() == "standard output is closed");
}

TEST_CASE("a line torn by a full disk is completed before anything else is written") {
  const TempDir dir;
  const auto path = dir.path() / "out.ndjson";
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  REQUIRE(fd >= 0);
  const auto sink = std::make_shared<LineSink>(fd);
  const auto transport = make_line_transport(sink, LineFormat::event);
  const auto events = sample_events(4);
  const std::size_t line_bytes = to_json(events[0]).size() + 1;
  {
    const FileSizeLimit full_disk{static_cast<rlim_t>(2 * line_bytes + line_bytes / 2)};
    const auto outcomes = transport->deliver(events, kBudget);
    CHECK(count_kind(outcomes, Kind::delivered) == 2);
    CHECK(outcomes[2].kind == Kind::unavailable);
    CHECK_THAT(outcomes[2].reason, Contains("File too large"));
    CHECK(count_kind(transport->deliver(std::span{events}.subspan(2), kBudget), Kind::unavailable) == 2);
    CHECK(transport->finished().empty());
  }
  // Another worker of the same process comes first: the line is the sink's business, not the worker's.
  const auto other = make_line_transport(sink, LineFormat::event);
  CHECK(other->deliver(std::vector{sample_event("other", "X")}, kBudget)[0].kind == Kind::delivered);
  CHECK(count_kind(transport->deliver(std::span{events}.subspan(2), kBudget), Kind::delivered) == 2);
  ::close(fd);
  const std::string text = read_file(path);
  check_whole_lines(text);
  std::vector<std::string> numbers;
  for (const std::string& line : lines_of(text)) numbers.push_back(nlohmann::json::parse(line).at("event_no"));
  CHECK(numbers == std::vector<std::string>{"E0", "E1", "E2", "other", "E3"});
}

TEST_CASE("an event is delivered only with the last byte of its line") {
  const TempDir dir;
  const int fd = ::open((dir.path() / "out.ndjson").c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  const auto events = sample_events(2);
  const std::size_t line_feeds = GENERATE(0U, 1U);
  std::vector<Outcome> outcomes;
  {
    const FileSizeLimit full_disk{static_cast<rlim_t>(to_json(events[0]).size() + line_feeds)};
    outcomes = make_line_transport(std::make_shared<LineSink>(fd), LineFormat::event)->deliver(events, kBudget);
  }
  ::close(fd);
  CHECK(count_kind(outcomes, Kind::delivered) == line_feeds);
}

TEST_CASE("a reader that is slow with a long line is no outage, and gets the line once") {
  Pipe pipe;
  const auto transport = line_transport(pipe.writer());
  const auto events = sample_events(1, '"' + std::string(200'000, 'x') + '"');
  auto start = std::async(std::launch::async, [&] { return pipe.read(1000); });
  // The reader may have been too late for the first batch.
  CHECK(eventually([&] {
    const bool has_read = start.wait_for(std::chrono::seconds{0}) == std::future_status::ready;
    if (has_read) start = std::async(std::launch::async, [&, text = start.get()] { return text + pipe.read(1); });
    return transport->deliver(events, std::chrono::milliseconds{100}).front().kind == Kind::not_attempted;
  }));
  const std::string beginning = start.get();
  CHECK(transport->deliver(events, std::chrono::milliseconds{20}).front().kind == Kind::unavailable);
  auto rest = pipe.read_meanwhile();
  CHECK(transport->deliver(events, kBudget).front().kind == Kind::delivered);
  pipe.close_writer();
  CHECK(lines_of(beginning + rest.get()).size() == 1);
}

TEST_CASE("a reader that stands still costs the budget, and gets each line once when it goes on") {
  Pipe pipe{GENERATE(Pipe::Size::usual, Pipe::Size::smallest, Pipe::Size::of_socket)};
  const auto transport = line_transport(pipe.writer());
  auto events = sample_events(40);
  std::string expected;
  for (const Event& event : events) expected += event.event_no + ' ';
  for (int attempt = 0; attempt < 2; ++attempt) {
    const auto outcomes = transport->deliver(events, std::chrono::milliseconds{20});
    CHECK(count_kind(outcomes, Kind::unavailable) == events.size());
    CHECK_THAT(outcomes[0].reason, Contains("too slow"));
    for (Event& event : events) ++event.version;
  }
  CHECK(transport->finished().empty());
  auto received = pipe.read_meanwhile();
  CHECK(count_kind(transport->deliver(events, kBudget), Kind::delivered) == events.size());
  CHECK(count_kind(transport->deliver(std::span{events}.first(1), kBudget), Kind::delivered) == 1);
  pipe.close_writer();
  std::string numbers;
  for (const std::string& line : lines_of(received.get()))
    numbers += nlohmann::json::parse(line).at("event_no").get<std::string>() + ' ';
  CHECK(numbers == expected + "E0 ");
}

TEST_CASE("lines of several workers never mix") {
  Pipe pipe{Pipe::Size::smallest};
  const auto sink = std::make_shared<LineSink>(pipe.writer());
  constexpr std::size_t kWorkers = 4;
  constexpr std::size_t kEvents = 100;
  const std::string payload = R"({"text":")" + std::string(3000, 'x') + R"("})";
  std::string received;
  std::thread reader{[&] { received = pipe.read(); }};
  std::vector<std::thread> workers;
  std::vector<std::size_t> delivered(kWorkers);
  for (std::size_t worker = 0; worker < kWorkers; ++worker) {
    workers.emplace_back([&, worker] {
      const auto transport = make_line_transport(sink, LineFormat::event);
      delivered[worker] = count_kind(transport->deliver(sample_events(kEvents, payload), kBudget), Kind::delivered);
    });
  }
  for (std::thread& worker : workers) worker.join();
  pipe.close_writer();
  reader.join();
  CHECK(delivered == std::vector<std::size_t>(kWorkers, kEvents));
  check_whole_lines(received);
  CHECK(lines_of(received).size() == kWorkers * kEvents);
}

}  // namespace
}  // namespace waybill::test
