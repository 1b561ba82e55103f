// Events that come in. An answer of 2xx means: committed.

#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <semaphore>

#include "api.hpp"
#include "waybill/codec.hpp"
#include "waybill/origin.hpp"
#include "waybill/url.hpp"

namespace waybill::cli::api {
namespace {

constexpr std::size_t kMostEvents = 10'000;     // of one request, which is one transaction
constexpr std::size_t kQuicklyRead = 64 << 10;  // bytes: in a millisecond, for which other requests can wait

/// What became of one event of a request.
struct Result {
  std::string event_no{};  ///< empty: it could not be read
  const char* status{"invalid"};
  std::string message{};
};

std::vector<std::string_view> split_lines(std::string_view text) {
  std::vector<std::string_view> lines;
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    if (line.find_first_not_of(" \t\r") == std::string_view::npos) continue;
    if (lines.size() == kMostEvents) throw InvalidEvent("", "more than " + std::to_string(kMostEvents) + " lines");
    lines.push_back(line);
  }
  return lines;
}

std::vector<std::string_view> split_events(std::string_view text) { return split_array(text, kMostEvents); }

std::vector<std::string_view> one_or_many(std::string_view text) {
  const std::size_t first = text.find_first_not_of(" \t\r\n");
  const bool many = first != std::string_view::npos && text[first] == '[';
  return many ? split_events(text) : std::vector{text};
}

std::vector<std::string_view> only_one(std::string_view text) { return {text}; }

/// ASCII letters only.
std::string lower(std::string_view text) {
  std::string result{text};
  std::transform(result.begin(), result.end(), result.begin(),
                 [](char c) { return c >= 'A' && c <= 'Z' ? c + 32 : c; });
  return result;
}

/// The media type in lower case, without parameters.
std::string type_of(const HttpRequest& request) {
  const std::string_view header = request.header("Content-Type");
  return lower(header.substr(0, header.find_first_of("; \t")));
}

/// Blanks behind a header's value are no part of it.
std::string_view unpadded(std::string_view header) { return header.substr(0, header.find_last_not_of(" \t") + 1); }

/// Undoes the escapes of CloudEvents' HTTP binding (3.1.3.2): a quoted string first, then %XX.
std::string attribute_value(const std::string& name, std::string_view header) {
  std::string unquoted;
  const bool is_quoted = header.size() > 1 && header.front() == '"' && header.back() == '"';
  if (is_quoted) header = header.substr(1, header.size() - 2);
  for (std::size_t at = 0; at < header.size(); ++at) {
    if (is_quoted && header[at] == '\\' && at + 1 < header.size()) ++at;
    unquoted += header[at];
  }
  std::optional<std::string> value = percent_decode(unquoted);
  if (!value) throw InvalidEvent(name, "ce-" + name + ": holds a % that begins no %XX; write it as %25");
  return std::move(*value);
}

/// Those of binary mode, which are headers.
std::vector<Attribute> attributes_of(const HttpRequest& request) {
  std::vector<Attribute> attributes;
  const std::string_view type = unpadded(request.header("Content-Type"));
  for (const auto& [header, value] : request.headers) {
    std::string name = lower(header);
    if (!name.starts_with("ce-") || (name == "ce-datacontenttype" && !type.empty())) continue;
    name.erase(0, 3);
    attributes.emplace_back(name, attribute_value(name, value));
  }
  if (!type.empty()) attributes.emplace_back("datacontenttype", type);
  return attributes;
}

/// How a body is taken apart, and each part read.
struct Format {
  std::string_view type;
  std::vector<std::string_view> (*split)(std::string_view body);
  NewEvent (*read)(const HttpRequest& request, std::string_view part);
};

NewEvent read_event(const HttpRequest&, std::string_view part) { return parse_event(part); }
NewEvent received(const HttpRequest& request, NewEvent event) {
  const std::string_view origin = unpadded(request.header(kOriginHeader));
  if (!origin.empty() && !is_origin(origin))
    throw InvalidEvent("", "Waybill-Origin: must be 1 to 64 letters, digits and -._:/@");
  mark_received(event, origin);
  return event;
}
NewEvent read_cloudevent(const HttpRequest& request, std::string_view part) {
  return received(request, parse_cloudevent(part));
}
NewEvent read_binary(const HttpRequest& request, std::string_view part) {
  return received(request, parse_cloudevent(attributes_of(request), part));
}

constexpr auto kFormats = std::to_array<Format>({
    {"application/json", one_or_many, read_event},
    {"application/x-ndjson", split_lines, read_event},
    {"application/cloudevents+json", only_one, read_cloudevent},
    {"application/cloudevents-batch+json", split_events, read_cloudevent},
});
constexpr Format kBinaryMode{"", only_one, read_binary};

/// nullptr: the content is of no type that is known.
const Format* format_of(const HttpRequest& request) {
  const std::string type = type_of(request);
  const bool is_binary_mode = !request.header("ce-specversion").empty() && !type.starts_with("application/cloudevents");
  if (is_binary_mode) return type.empty() || type.ends_with("json") ? &kBinaryMode : nullptr;
  const auto* found =
      std::find_if(kFormats.begin(), kFormats.end(), [&](const Format& format) { return format.type == type; });
  return found == kFormats.end() ? nullptr : found;
}

/// Throws when the store failed.
void settle(Result& result, const AppendAnswer& appended) {
  try {
    if (const auto* error = std::get_if<std::exception_ptr>(&appended)) std::rethrow_exception(*error);
    const AppendResult& outcome = std::get<AppendResult>(appended);
    if (outcome.status != AppendStatus::conflict && !outcome.difference.empty()) result.event_no = outcome.difference;
    switch (outcome.status) {
      case AppendStatus::inserted:
        result.status = "inserted";
        break;
      case AppendStatus::duplicate:
        result.status = "duplicate";
        break;
      case AppendStatus::conflict:
        result.status = "conflict";
        result.message = outcome.difference + " differs from the event that is stored under this number";
        break;
    }
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::invalid) throw;
    result.message = error.what();
  }
}

std::string to_text(const nlohmann::ordered_json& json) {
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

/// A relay takes 2xx for "all of them", and keeps the head of any other answer as the reason, unless it repeats what
/// was sent: so there is no event number in the refusal of a single event.
HttpResponse answer_one(const Result& result) {
  const std::string_view status = result.status;
  if (status == "conflict") return error_response(409, "conflict", result.message);
  if (status == "invalid") return error_response(400, "invalid", result.message);
  // The answer to most requests: put together by hand, it takes a tenth of the time.
  const std::string event_no = nlohmann::json(result.event_no).dump();
  return json_response("{\"event_no\":" + event_no + ",\"status\":\"" + result.status + "\"}",
                       status == "inserted" ? 201 : 200);
}

HttpResponse answer_many(const std::vector<Result>& results) {
  nlohmann::ordered_json list = nlohmann::ordered_json::array();
  unsigned status = 200;
  for (const Result& result : results) {
    nlohmann::ordered_json& one = list.emplace_back();
    one["event_no"] = nullptr;
    if (!result.event_no.empty()) one["event_no"] = result.event_no;
    one["status"] = result.status;
    if (result.message.empty()) continue;
    one["message"] = result.message;
    status = result.status == std::string_view{"invalid"} || status == 400 ? 400 : 409;
  }
  return json_response(to_text({{"results", std::move(list)}}), status);
}

/// Not 503: to a relay, 429 is about the server alone and never costs an event one of its attempts.
HttpResponse too_many_wait() {
  HttpResponse response = error_response(429, "busy", "too many events wait to be written");
  response.headers.emplace_back("Retry-After", "1");
  return response;
}

/// The events of one request on their way into the store.
struct Intake {
  std::vector<Result> results;
  std::vector<std::size_t> readable;  ///< which of the results have an answer
  std::vector<AppendAnswer> answers;
};

/// `written`: as Appender::try_submit() calls back. nullptr: too many wait. Throws, before anything is taken, when the
/// body as a whole makes no sense.
std::shared_ptr<Intake> take(const Context& context, const HttpRequest& request, const Format& format,
                             std::function<void()> written) {
  if (request.body.starts_with("\x1F\x8B"))
    throw InvalidEvent("", "the body is compressed: say Content-Encoding: gzip");
  const std::vector<std::string_view> parts = format.split(request.body);
  auto intake = std::make_shared<Intake>();
  intake->results.resize(parts.size());
  std::vector<NewEvent> events;
  for (std::size_t at = 0; at < parts.size(); ++at) {
    try {
      events.push_back(format.read(request, parts[at]));
      intake->results[at].event_no = events.back().event_no;
      intake->readable.push_back(at);
    } catch (const InvalidEvent& error) {
      intake->results[at].message = error.what();
    }
  }
  auto keep = [intake, written = std::move(written)](std::vector<AppendAnswer> answers) {
    intake->answers = std::move(answers);
    written();
  };
  return context.appender.try_submit(std::move(events), std::move(keep)) ? intake : nullptr;
}

HttpResponse answer(Intake& intake) {
  std::vector<Result>& results = intake.results;
  for (std::size_t at = 0; at < intake.readable.size(); ++at) settle(results[intake.readable[at]], intake.answers[at]);
  return results.size() == 1 ? answer_one(results.front()) : answer_many(results);
}

HttpResponse ingest(const Context& context, const Call& call) {
  const Format* format = format_of(call.request);
  if (format == nullptr)
    return error_response(415, "unknown_type",
                          "Content-Type is none of application/json, application/x-ndjson, "
                          "application/cloudevents+json, application/cloudevents-batch+json");
  const auto written = std::make_shared<std::binary_semaphore>(0);
  const auto intake = take(context, call.request, *format, [written] { written->release(); });
  if (intake == nullptr) return too_many_wait();
  written->acquire();
  return answer(*intake);
}

/// Most events come one by one, and switching threads for each would take longer than all else.
server::LateAnswer begin_ingest(const Context& context, const Call& call, std::function<void()> ready) {
  const Format* format = format_of(call.request);
  if (format == nullptr || call.request.body.size() > kQuicklyRead) return {};
  auto intake = take(context, call.request, *format, std::move(ready));
  if (intake == nullptr) return {};
  return [intake = std::move(intake)] { return answer(*intake); };
}

constexpr auto kIngestEndpoints = std::to_array<Endpoint>({
    {"POST", "/api/v1/events", Role::ingest, ingest, begin_ingest},
});

}  // namespace

std::span<const Endpoint> ingest_endpoints() { return kIngestEndpoints; }

}  // namespace waybill::cli::api
