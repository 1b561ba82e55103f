#include "zmq/wire.hpp"

#include <simdjson.h>

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>

#include "core/internal/hash.hpp"
#include "core/internal/json_members.hpp"
#include "core/internal/per_thread.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"

namespace waybill::transports {
namespace {

constexpr std::string_view kQueueing = "waybillqueued";

using detail::object_of;
using Json = nlohmann::json;
using OrderedJson = nlohmann::ordered_json;

constexpr std::size_t kMostTopics = 100;

/// An object, or null for anything else.
Json read_object(std::string_view text) {
  Json json = Json::parse(text.begin(), text.end(), nullptr, false);
  return json.is_object() ? json : Json{};
}

std::string text_at(const Json& json, const char* key) {
  const auto found = json.find(key);
  return found != json.end() && found->is_string() ? found->get<std::string>() : std::string{};
}

std::int64_t number_at(const Json& json, const char* key) {
  const auto found = json.find(key);
  if (found == json.end() || !found->is_number_integer()) return 0;
  if (found->is_number_unsigned() && found->get<std::uint64_t>() > INT64_MAX) return 0;
  return found->get<std::int64_t>();
}

bool flag_at(const Json& json, const char* key) {
  const auto found = json.find(key);
  return found != json.end() && found->is_boolean() && found->get<bool>();
}

std::optional<Position> position_at(const Json& json, const char* key) { return parse_position(text_at(json, key)); }

void put_position(Json& json, const char* key, const std::optional<Position>& position) {
  if (position) json[key] = to_string(*position);
}

std::string dump(const Json& json) { return json.dump(-1, ' ', false, Json::error_handler_t::replace); }

}  // namespace

// For each event that comes: simdjson takes a tenth of the time of the other parser.
std::optional<Place> parse_place(std::string_view attributes) {
  std::optional<simdjson::dom::parser> at_exit;
  auto* kept = detail::per_thread<simdjson::dom::parser>();
  simdjson::dom::parser& parser = kept != nullptr ? *kept : at_exit.emplace();
  simdjson::dom::object object;
  if (parser.parse(attributes.data(), attributes.size()).get(object) != simdjson::SUCCESS) return std::nullopt;
  Place place;
  std::optional<Position> position;
  for (const auto& [name, value] : object) {
    std::string_view text;
    const bool is_text = value.get(text) == simdjson::SUCCESS;
    if (is_text && (name == "waybillno" || (name == "id" && place.event_no.empty()))) place.event_no = text;
    if (name == "time" || name == kQueueing) place.key += std::hash<std::string_view>{}(text) + name.size();
    if (name == "epoch" && is_text) place.epoch = text;
    if (name == "position" && is_text) position = parse_position(text);
    if (name == "sequence" && value.get(place.sequence) != simdjson::SUCCESS) place.sequence = 0;
    if (name == "previous" && value.get(place.previous) != simdjson::SUCCESS) place.previous = 0;
  }
  if (!position || place.epoch.empty() || place.event_no.empty()) return std::nullopt;
  place.position = *position;
  constexpr std::uint64_t kSpread = 0x9E3779B97F4A7C15;  // odd, so that no two ids become one
  place.key += std::hash<std::string>{}(place.event_no) ^ (static_cast<std::uint64_t>(position->id) * kSpread);
  place.key = std::max<std::uint64_t>(place.key, 1);
  return place;
}

// No attempt changes published_time but the one that succeeds. A subscription tells its queueing in locked_by.
void add_queueing(const Event& event, std::string& attributes) {
  constexpr std::string_view kOfSubscription = "subscription ";
  std::string queueing;
  if (event.locked_by && event.locked_by->starts_with(kOfSubscription))
    queueing = event.locked_by->substr(kOfSubscription.size());
  else if (event.published_time)
    queueing = std::to_string(event.published_time->time_since_epoch().count());
  if (!queueing.empty())
    attributes.insert(attributes.size() - 1, ",\"" + std::string(kQueueing) + "\":" + dump(Json(queueing)));
}

std::string to_text(const Heartbeat& heartbeat) {
  Json json = object_of<Json>({{"epoch", heartbeat.epoch},
                               {"beat", heartbeat.beat},
                               {"sequence", heartbeat.sequence},
                               {"more", heartbeat.more},
                               {"topics", Json::object()}});
  put_position(json, "position", heartbeat.position);
  put_position(json, "start", heartbeat.start);
  if (heartbeat.last) json["last"] = true;
  if (!heartbeat.replay.empty()) json["replay"] = heartbeat.replay;
  for (const auto& [topic, sequence] : heartbeat.topics) json["topics"][topic] = sequence;
  return dump(json);
}

std::optional<Heartbeat> parse_heartbeat(std::string_view text) {
  const Json json = read_object(text);
  Heartbeat heartbeat{text_at(json, "epoch"),        number_at(json, "beat"),   number_at(json, "sequence"),
                      position_at(json, "position"), text_at(json, "replay"),   {},
                      flag_at(json, "more"),         position_at(json, "start")};
  heartbeat.last = flag_at(json, "last");
  if (heartbeat.epoch.empty() || heartbeat.beat <= 0) return std::nullopt;
  const auto topics = json.find("topics");
  if (topics != json.end() && topics->is_object())
    for (const auto& [topic, sequence] : topics->items())
      if (sequence.is_number_integer()) heartbeat.topics.emplace_back(topic, sequence.get<std::int64_t>());
  return heartbeat;
}

std::string to_text(const ReplayRequest& request) {
  Json json = object_of<Json>(
      {{"type", request.is_credit ? "credit" : "replay"}, {"request", request.request}, {"credit", request.credit}});
  if (request.is_credit) return dump(json);
  put_position(json, "after", request.after);
  if (!request.epoch.empty()) json["epoch"] = request.epoch;
  if (!request.topics.empty()) json["topics"] = request.topics;
  return dump(json);
}

std::optional<ReplayRequest> parse_request(std::string_view text, std::string& error) {
  const auto refuse = [&](const char* why) {
    error = why;
    return std::nullopt;
  };
  const Json json = read_object(text);
  if (json.is_null()) return refuse("not a JSON object");
  const std::string type = text_at(json, "type");
  if (type != "replay" && type != "credit") return refuse("type must be \"replay\" or \"credit\"");
  ReplayRequest request{
      type == "credit",         text_at(json, "request"), text_at(json, "epoch"), position_at(json, "after"), {},
      number_at(json, "credit")};
  if (request.request.empty() || request.request.size() > 64) return refuse("request must be a text of 1 to 64 bytes");
  if (request.credit < 1) return refuse("credit must be a whole number from 1");
  if (!request.after && json.contains("after")) return refuse("after must be \"MICROSECONDS.ID\"");
  const auto topics = json.find("topics");
  if (topics == json.end()) return request;
  if (!topics->is_array() || topics->size() > kMostTopics) return refuse("topics must be a list of at most 100 texts");
  for (const Json& topic : *topics) {
    if (!topic.is_string()) return refuse("topics must be a list of at most 100 texts");
    request.topics.push_back(topic.get<std::string>());
  }
  return request;
}

std::string to_text(const ReplayEnd& end) {
  Json json = object_of<Json>({{"epoch", end.epoch}});
  put_position(json, "position", end.position);
  return dump(json);
}

std::optional<ReplayEnd> parse_end(std::string_view text) {
  const Json json = read_object(text);
  ReplayEnd end{text_at(json, "epoch"), position_at(json, "position")};
  if (end.epoch.empty()) return std::nullopt;
  return end;
}

std::string to_text(const ReplayStart& start) {
  Json json = object_of<Json>({{"gone", start.gone}});
  put_position(json, "oldest", start.oldest);
  return dump(json);
}

std::optional<ReplayStart> parse_start(std::string_view text) {
  const Json json = read_object(text);
  if (json.is_null()) return std::nullopt;
  return ReplayStart{flag_at(json, "gone"), position_at(json, "oldest")};
}

std::string error_text(std::string_view message) { return dump(object_of<Json>({{"message", message}})); }

std::string parse_error(std::string_view text) { return text_at(read_object(text), "message"); }

std::string to_text(const AckMessage& message) {
  if (message.is_hello) return dump(object_of<Json>({{"type", "hello"}, {"name", message.name}}));
  return dump(
      object_of<Json>({{"type", "ack"}, {"epoch", message.epoch}, {"from", message.from}, {"upto", message.upto}}));
}

std::optional<AckMessage> parse_ack(std::string_view text) {
  const Json json = read_object(text);
  const std::string type = text_at(json, "type");
  AckMessage message{type == "hello", text_at(json, "name"), text_at(json, "epoch"), number_at(json, "from"),
                     number_at(json, "upto")};
  const bool good_hello = message.is_hello && !message.name.empty() && message.name.size() <= 64;
  const bool good_ack = type == "ack" && message.from >= 1 && message.upto >= message.from;
  if (!good_hello && !good_ack) return std::nullopt;
  return message;
}

std::string join_cloudevent(std::string_view attributes, std::string_view payload) {
  const auto is_added = [](std::string_view name) {
    return std::find(kStreamAttributes.begin(), kStreamAttributes.end(), name) != kStreamAttributes.end();
  };
  constexpr std::string_view kAside = "waybill";  // in front of a producer's attribute of such a name
  std::string line = "{";
  line.reserve(attributes.size() + payload.size());
  bool is_json = true;
  // Not through an OrderedJson, which searches all its keys for each new one.
  for (auto& [name, value] : json_fields(attributes, attributes.size())) {
    if (is_added(name) || name == kQueueing) continue;
    if (name == "datacontenttype" && value.starts_with('"')) is_json = is_json_type(json_unquote(value));
    if (name.starts_with(kAside) && is_added(name.substr(kAside.size()))) name.erase(0, kAside.size());
    if (std::all_of(name.begin(), name.end(), [](char c) { return c >= 'a' && c <= 'z'; }))
      line.append(1, '"').append(name) += '"';  // The library's writer costs more than all the rest.
    else
      line += dump(Json(name));
    line.append(1, ':').append(value) += ',';
  }
  if (is_json && !json_fault(payload))
    line.append(R"("data":)").append(payload) += '}';
  else
    line.append(R"("data_base64":")").append(base64_encode(payload)) += R"("})";
  // In JSON these stand between values only.
  std::replace_if(
      line.begin(), line.end(), [](char c) { return c == '\n' || c == '\r' || c == '\t'; }, ' ');
  return line;
}

std::string new_epoch() { return detail::random_hex(16); }

}  // namespace waybill::transports
