#include <algorithm>
#include <cstring>
#include <system_error>
#include <utility>

#include "common/event_line.hpp"
#include "common/serial_transport.hpp"
#include "core/internal/child_process.hpp"
#include "core/internal/error_marks.hpp"
#include "core/internal/quoting.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/limits.hpp"
#include "waybill/transports/exec.hpp"

namespace waybill {
namespace {

constexpr int kTryAgain = 75;  // EX_TEMPFAIL

/// What a program said, on one line. Only the end of it was kept, and it may have been killed while it wrote.
std::string said(const std::string& output) {
  std::string text{whole_characters(output)};
  std::replace_if(
      text.begin(), text.end(), [](char c) { return c == '\n' || c == '\r' || c == '\t'; }, ' ');
  const std::size_t first = text.find_first_not_of(' ');
  if (first == std::string::npos) return {};
  return ": " + text.substr(first, text.find_last_not_of(' ') - first + 1);
}

/// Plain SQL can write more than a variable holds, and then no program would start.
bool has_too_long_headers(const Event& event) {
  return event.event_headers && event.event_headers->size() > Limits{}.max_headers_bytes;
}

class ExecTransport final : public transports::SerialTransport {
 public:
  explicit ExecTransport(ExecOptions options) : SerialTransport(options.time_limit), options_(std::move(options)) {
    if (options_.command.empty()) throw ConfigError("exec: names no program; write exec:PROGRAM or exec:PROGRAM ARG");
  }

 private:
  [[nodiscard]] Outcome deliver_one(const Event& event, Duration budget) override {
    try {
      if (options_.format == LineFormat::payload && has_too_long_headers(event))
        return Outcome::rejected(
            "event_headers is too long for WAYBILL_EVENT_HEADERS; another format than payload "
            "sends it on standard input");
      const std::optional<BinaryBody> binary = binary_body(event.event_payload);
      const bool as_bytes = binary && options_.format == LineFormat::payload;
      const std::string input = as_bytes ? binary->bytes : transports::encode_line(event, options_.format) + '\n';
      const Duration limit = std::min(options_.time_limit, budget);
      const detail::RunResult result = detail::run_program(
          options_.command,
          detail::environment_with(variables_of(event, binary), options_.inherited, options_.inherits_secrets), input,
          limit);
      if (result.ended) return Outcome::not_attempted("the relay stopped before the program ended");
      return judge(result, limit);
    } catch (const InvalidEvent& error) {
      return Outcome::rejected(error.what());
    }
  }

  [[nodiscard]] static std::vector<std::string> variables_of(const Event& event,
                                                             const std::optional<BinaryBody>& binary) {
    return {"WAYBILL_EVENT_HEADERS=" + (has_too_long_headers(event) ? "" : event.event_headers.value_or("")),
            "WAYBILL_EVENT_NO=" + event.event_no,
            "WAYBILL_EVENT_CONTENT_TYPE=" + (binary ? binary->content_type : "application/json"),
            "WAYBILL_EVENT_TYPE=" + event.event_type,
            "WAYBILL_AGGREGATE_TYPE=" + event.aggregate_type,
            "WAYBILL_AGGREGATE_ID=" + event.aggregate_id,
            "WAYBILL_ATTEMPT=" + std::to_string(std::int64_t{event.retry_count} + 1)};
  }

  [[nodiscard]] Outcome judge(const detail::RunResult& result, Duration limit) const {
    const std::string& program = options_.command.front();
    if (result.start_error != 0)
      return Outcome::unavailable(error_marks::kCannotStart + program +
                                  "': " + std::generic_category().message(result.start_error));
    if (result.timed_out)
      return Outcome::retry(program + " took longer than " + format_duration(limit) + " and was killed" +
                            said(result.output_end));
    if (result.signal != 0)
      return Outcome::retry(program + " was ended by signal " + std::to_string(result.signal) +
                            said(result.output_end));
    if (result.exit_status < 0)
      return Outcome::retry("how " + program + " ended is not known, because the host program has reaped it" +
                            said(result.output_end));
    if (result.exit_status == 0) return Outcome::delivered();
    std::string reason = program + " ended with status " + std::to_string(result.exit_status) + said(result.output_end);
    if (options_.reject_others && result.exit_status != kTryAgain) return Outcome::rejected(std::move(reason));
    return Outcome::retry(std::move(reason));
  }

  ExecOptions options_;
};

}  // namespace

std::unique_ptr<ITransport> make_exec_transport(ExecOptions options) {
  return std::make_unique<ExecTransport>(std::move(options));
}

bool end_programs() { return detail::end_running_programs(); }

}  // namespace waybill
