// An answer to a webhook, as libcurl hands it over. The input is its status, Retry-After, Location, Content-Type and
// body, one a line. The line of the Location also serves as its Date.

#include <algorithm>
#include <charconv>

#include "fuzz.hpp"
#include "http/answer_text.hpp"
#include "http/http_outcome.hpp"

namespace waybill::fuzz {
namespace {

constexpr Timestamp kNow{std::chrono::seconds{1'780'000'000}};

transports::Ended read_answer(std::string_view input) {
  transports::Ended answer;
  const std::string_view status = take_line(input);
  std::from_chars(status.data(), status.data() + status.size(), answer.status);
  answer.status = std::clamp(answer.status, 0L, 999L);  // three digits: libcurl takes no others
  answer.retry_after = take_line(input);
  answer.location = take_line(input);
  answer.date = answer.location;
  const std::string_view type = take_line(input);
  const bool is_cut = input.size() % 2 == 1;
  const std::string_view body = transports::recordable_text(input.substr(0, transports::kHead), type, is_cut);
  must(utf8_length(body) && body.find('\0') == std::string_view::npos, "only text that can be masked is recorded");
  transports::MaskedAnswer text(body, is_cut);
  text.hide_body(input.substr(input.size() / 2));
  text.hide_secret(answer.location);
  answer.reason = text.shown();
  return answer;
}

bool is_one_line(std::string_view text) {
  return utf8_length(text) && std::none_of(text.begin(), text.end(), [](char c) { return c >= 0 && c < ' '; });
}

}  // namespace

void check(std::string_view input) {
  const transports::Ended answer = read_answer(input);
  const auto wish = transports::parse_retry_after(answer.retry_after, answer.date, kNow);
  must(!wish || *wish >= Duration{0}, "a destination's wish lies ahead");

  const HttpOptions options;
  const Outcome outcome = transports::judge(answer, options, kNow).outcome;
  using Kind = Outcome::Kind;
  must(outcome.kind != Kind::not_attempted, "an answer says something of the event");
  must((outcome.kind == Kind::delivered) == (answer.status >= 200 && answer.status <= 299), "2xx alone is delivered");
  must(is_one_line(outcome.reason) && outcome.reason.size() < 2200, "the reason is a short line");
  must(!outcome.retry_after || (*outcome.retry_after >= Duration{0} && *outcome.retry_after <= options.retry_after_max),
       "no destination puts an event off for ever");
}

}  // namespace waybill::fuzz
