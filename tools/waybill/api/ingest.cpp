// Events that come in. An answer of 2xx means: committed.

#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <semaphore>

#include "api.hpp"
#include "content_coding.hpp"
#include "core/internal/ordered_append.hpp"
#include "core/internal/text.hpp"
#include "output/text.hpp"
#include "transports/internal/attribute_header.hpp"
#include "transports/internal/compression.hpp"
#include "transports/internal/event_reader.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/limits.hpp"
#include "waybill/origin.hpp"
#include "waybill/url.hpp"

namespace waybill::cli::api {
namespace {

constexpr std::size_t kMostEvents = 10'000;     // of one request, which is one transaction
constexpr std::size_t kMostWarningHeaders = 8;  // proxies have little room for headers

/// What became of one event of a request.
struct Result {
  std::string event_no{};  ///< empty: it could not be read
  const char* status{"invalid"};
  std::string message{};
};

/// The media type in lower case, without parameters.
std::string type_of(const HttpRequest& request) {
  const std::string_view header = request.header("Content-Type");
  return detail::folded(header.substr(0, header.find_first_of("; \t")));
}

/// A parameter of the media type, in lower case; empty when it is not there.
std::string type_parameter(const HttpRequest& request, const char* name) {
  const std::string_view header = request.header("Content-Type");
  if (header.find(';') == std::string_view::npos) return {};
  std::string all = detail::folded(header);
  std::erase_if(all, [](char c) { return c == ' ' || c == '\t' || c == '"'; });
  const std::string key = std::string{";"} + name + "=";
  const std::size_t at = all.find(key);
  if (at == std::string::npos) return {};
  all.erase(0, at + key.size());
  return all.substr(0, all.find(';'));
}

/// Those of binary mode, which are headers.
std::vector<Attribute> attributes_of(const HttpRequest& request) {
  std::vector<Attribute> attributes;
  const std::string_view type = detail::trim(request.header("Content-Type"));
  for (const auto& [header, value] : request.headers) {
    std::string name = detail::folded(header);
    if (!name.starts_with("ce-") || (name == "ce-datacontenttype" && !type.empty())) continue;
    name.erase(0, 3);
    attributes.emplace_back(name, detail::attribute_of_header(value));
  }
  if (!type.empty()) attributes.emplace_back("datacontenttype", type);
  return attributes;
}

/// What a media type promises. The form of the body shows in its bytes.
struct Format {
  enum class Shape { any, json, array };

  std::string_view type;
  Shape shape{Shape::any};
  input::Format keys{input::Format::any};
};

// Neither text/plain nor those of forms: any web page can have a browser send these.
constexpr auto kFormats = std::to_array<Format>({
    {"application/json", Format::Shape::json},
    {"application/x-ndjson"},
    {"application/cloudevents+json", Format::Shape::json, input::Format::cloudevents},
    {"application/cloudevents-batch+json", Format::Shape::array, input::Format::cloudevents},
    {"application/ndjson"},
    {"application/jsonl"},
    {"application/json-seq"},
    {"text/csv"},
    {"text/tab-separated-values"},
    {"application/gzip"},
    {"application/octet-stream"},
});
constexpr Format kBinaryMode{""};
constexpr Format kBinaryModeOfBytes{""};  ///< the data is not said to be JSON

/// A body that is not JSON is kept as it is, whatever it begins with.
bool is_gzipped(std::string_view body, const Format& format) {
  return &format != &kBinaryModeOfBytes && body.starts_with(input::kGzipMark);
}

HttpResponse unknown_type() {
  std::string types;
  for (const Format& format : kFormats) types.append(types.empty() ? "" : ", ").append(format.type);
  return error_response(415, "unknown_type", "Content-Type must be one of " + types);
}

/// nullptr: the content is of no type that is known.
const Format* format_of(const HttpRequest& request) {
  const std::string type = type_of(request);
  const bool is_binary_mode = !request.header("ce-specversion").empty() && !type.starts_with("application/cloudevents");
  // curl sends this type when none is given, and its user would not notice that the JSON was kept as bytes.
  if (is_binary_mode && type == "application/x-www-form-urlencoded" && !json_fault(request.body)) return nullptr;
  if (is_binary_mode) return is_json_type(type) ? &kBinaryMode : &kBinaryModeOfBytes;
  const auto* found =
      std::find_if(kFormats.begin(), kFormats.end(), [&](const Format& format) { return format.type == type; });
  return found == kFormats.end() ? nullptr : found;
}

/// Throws when the store failed.
void settle(Result& result, const AppendAnswer& appended) {
  try {
    if (const auto* error = std::get_if<std::exception_ptr>(&appended)) std::rethrow_exception(*error);
    const AppendResult& outcome = std::get<AppendResult>(appended);
    if (auto number = renumbered_as(outcome)) result.event_no = std::move(*number);
    switch (outcome.status) {
      case AppendStatus::inserted:
        result.status = "inserted";
        break;
      case AppendStatus::duplicate:
        result.status = "duplicate";
        break;
      case AppendStatus::cancelled:
        result.status = "cancelled";
        break;
      case AppendStatus::conflict:
        result.status = "conflict";
        result.message = outcome.difference + " differs from the event that is stored under this number";
        break;
    }
  } catch (const detail::BlockedEvent& error) {
    result.status = "blocked";
    result.message = error.what();
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::invalid) throw;
    result.message = error.what();
  }
}

std::string to_text(const nlohmann::ordered_json& json) {
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

/// A relay takes 2xx for "all of them", and keeps the head of any other answer as the reason. It masks what repeats
/// its request, so an event number in the refusal of a single event would say nothing.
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
  std::vector<AppendAnswer> answers;
  input::Warnings warnings;
  bool wants_no_results{false};  ///< The request has `Prefer: return=minimal` (RFC 7240).
};

input::ReadOptions options_for(const HttpRequest& request, std::string_view body, const Format& format) {
  input::ReadOptions options{format.keys};
  options.is_json = format.shape != Format::Shape::any;
  options.max_record = 4 * body.size() + 1;  // no bound beside that of the body, whatever its encoding
  // Some clients say ISO-8859-1 whatever they send.
  if (std::string charset = type_parameter(request, "charset"); !charset.empty() && !utf8_length(body))
    options.encoding = std::move(charset);
  options.backslash = input::backslash_named(type_parameter(request, "backslash"));
  return options;
}

/// Calls `each` with every item. Throws FormError or InvalidEvent when the body as a whole makes no sense.
template <class Each>
void read_items(const HttpRequest& request, std::string_view body, const Format& format, Each each) {
  // The reader would unpack it without a bound.
  if (is_gzipped(body, format)) throw input::FormError("the body is compressed twice; unpack it once");
  if (&format == &kBinaryMode && body.starts_with(input::kByteOrderMark))
    body.remove_prefix(input::kByteOrderMark.size());
  if (&format == &kBinaryMode || &format == &kBinaryModeOfBytes)
    return each(input::Item{.event = parse_cloudevent(attributes_of(request), body), .is_cloudevent = true});
  if (format.shape != Format::Shape::any && std::all_of(body.begin(), body.end(), is_json_blank))
    throw input::FormError("not valid JSON: the body is empty");
  input::MemorySource source{body};
  input::EventReader reader{source, options_for(request, body, format)};
  for (std::size_t count = 0; auto item = reader.next(); ++count) {
    if (format.shape == Format::Shape::array && item->place.element == 0) throw input::FormError("not a JSON array");
    if (count == kMostEvents)
      throw input::FormError("more than " + std::to_string(kMostEvents) + " events; send them in several requests");
    each(std::move(*item));
  }
}

void note_sender(const HttpRequest& request, input::Item& item) {
  const std::string_view origin = detail::trim(request.header(kOriginHeader));
  if (origin.empty() || is_origin(origin))
    mark_received(item.event, origin);
  else
    item.refusal = "Waybill-Origin: must be 1 to 64 letters, digits and -._:/@";
}

/// `written`: as Appender::try_submit() calls back. nullptr: too many wait. Throws as read_items(), before anything is
/// taken.
std::shared_ptr<Intake> take(const Context& context, const HttpRequest& request, std::string_view body,
                             const Format& format, std::function<void()> written) {
  auto intake = std::make_shared<Intake>();
  intake->wants_no_results = request.header("Prefer").find("return=minimal") != std::string_view::npos;
  std::vector<NewEvent> events;
  read_items(request, body, format, [&](input::Item&& item) {
    if (item.is_cloudevent) note_sender(request, item);
    for (const std::string& warning : item.warnings) intake->warnings.push_back(to_string(item.place) + ": " + warning);
    Result& result = intake->results.emplace_back();
    result.message = std::move(item.refusal);
    // Without a number the appender refuses the event too, and so learns which aggregate it blocks.
    if (!result.message.empty()) item.event.event_no.clear();
    result.event_no = item.event.event_no;
    events.push_back(std::move(item.event));
  });
  auto keep = [intake, written = std::move(written)](std::vector<AppendAnswer> answers) {
    intake->answers = std::move(answers);
    written();
  };
  return context.appender->try_submit(std::move(events), std::move(keep)) ? intake : nullptr;
}

/// A sender is told of a cancelled event even if it wants no results, because that event will not be delivered.
bool is_stored(const Result& result) {
  const std::string_view status = result.status;
  return status == "inserted" || status == "duplicate";
}

HttpResponse answer(Intake& intake) {
  std::vector<Result>& results = intake.results;
  for (std::size_t at = 0; at < results.size(); ++at)
    if (results[at].message.empty()) settle(results[at], intake.answers[at]);
  HttpResponse response{204, ""};
  if (!intake.wants_no_results || !std::all_of(results.begin(), results.end(), is_stored))
    response = results.size() == 1 ? answer_one(results.front()) : answer_many(results);
  for (std::size_t at = 0; at < std::min(intake.warnings.size(), kMostWarningHeaders); ++at)
    response.headers.emplace_back("Waybill-Warning", intake.warnings[at]);
  return response;
}

HttpResponse ingest(const Context& context, const Call& call) {
  const Format* format = format_of(call.request);
  if (format == nullptr) return unknown_type();
  try {
    std::string_view body = call.request.body;
    std::optional<std::string> unpacked;
    if (is_gzipped(body, *format)) {
      unpacked = input::inflated(body, input::Wrapper::gzip, context.max_body);
      if (!unpacked) return too_long_unpacked();
      body = *unpacked;
    }
    const auto written = std::make_shared<std::binary_semaphore>(0);
    const auto intake = take(context, call.request, body, *format, [written] { written->release(); });
    if (intake == nullptr) return too_many_wait();
    written->acquire();
    return answer(*intake);
  } catch (const input::FormError& error) {
    return error_response(400, "invalid", error.what());
  }
}

/// Most events come one by one, and switching threads for each would take longer than all else.
server::LateAnswer begin_ingest(const Context& context, const Call& call, std::function<void()> ready) {
  const Format* format = format_of(call.request);
  const std::string_view body = call.request.body;
  if (format == nullptr || is_gzipped(body, *format)) return {};
  auto intake = take(context, call.request, body, *format, std::move(ready));
  if (intake == nullptr) return {};
  return [intake = std::move(intake)] { return answer(*intake); };
}

constexpr auto kIngestEndpoints = std::to_array<Endpoint>({
    {"POST", "/api/v1/events", Role::ingest, ingest, begin_ingest},
});

}  // namespace

std::span<const Endpoint> ingest_endpoints() { return kIngestEndpoints; }

}  // namespace waybill::cli::api
