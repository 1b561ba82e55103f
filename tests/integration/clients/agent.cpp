// The agent for the C++ outboxes. README.md has the protocol.

#include <SQLiteCpp/SQLiteCpp.h>

#include <array>
#include <iostream>
#include <nlohmann/json.hpp>

#include "support/manual_clock.hpp"
#include "support/plain_client.hpp"
#include "support/postgres_server.hpp"
#include "waybill/backends/mysql_outbox.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/backends/postgres_outbox.hpp"
#include "waybill/backends/sqlite.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/error.hpp"
#include "waybill/event_identity.hpp"
#include "waybill/transports/receive.hpp"

namespace waybill::test {
namespace {

using nlohmann::json;

/// What the agent needs of an application's connection.
struct Application {
  std::function<void(const std::string&)> run;
  std::function<std::vector<AppendResult>(std::span<const NewEvent>, const IdGenerator&)> append;
  std::function<bool(const std::string&, EventIdentity)> consume_once;
  std::function<ChangeAnswer(const std::string&, std::optional<Timestamp>)> change;
};

template <class Outbox, class Inbox, class Connection, class Handle>
Application application_on(const std::shared_ptr<Connection>& connection, Handle* handle,
                           std::function<void(const std::string&)> run) {
  return {std::move(run),
          [connection, handle](std::span<const NewEvent> events, const IdGenerator& next_id) {
            typename Outbox::Options options;
            options.next_id = next_id;
            return Outbox(handle, options).append(events);
          },
          [handle](const std::string& consumer, EventIdentity event) {
            return Inbox(handle).consume_once(consumer, event);
          },
          [handle](const std::string& event_no, std::optional<Timestamp> due) {
            return due ? Outbox(handle).reschedule(event_no, *due) : Outbox(handle).cancel(event_no);
          }};
}

Application connect_to(const Url& url) {
  if (url.scheme == "sqlite") {
    const auto file =
        std::make_shared<SQLite::Database>(sqlite_options(url, {}).path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE);
    SqliteOutbox::configure(file->getHandle());
    return application_on<SqliteOutbox, SqliteInbox>(file, file->getHandle(),
                                                     [file](const std::string& sql) { file->exec(sql); });
  }
  if (url.scheme == "mysql") {
    const auto client = std::make_shared<PlainClient>(mysql_options(url, {}));
    return application_on<MysqlOutbox, MysqlInbox>(client, client->handle(),
                                                   [client](const std::string& sql) { client->run(sql); });
  }
  const auto client = std::make_shared<PostgresClient>(postgres_options(url, {}));
  return application_on<PostgresOutbox, PostgresInbox>(client, client->handle(),
                                                       [client](const std::string& sql) { client->run(sql); });
}

/// Returns the text with the byte 0xFF in place of U+F8FF.
std::string text_of(const json& value) {
  std::string text = value.get<std::string>();
  if (const std::size_t at = text.find("\uF8FF"); at != std::string::npos) text.replace(at, 3, "\xFF");
  return text;
}

NewEvent event_of(const json& given) {
  NewEvent event = new_event({}, "", "");
  const auto take = [&](const char* name, auto& field) {
    if (given.contains(name)) field = text_of(given[name]);
  };
  take("event_no", event.event_no);
  take("aggregate_type", event.aggregate_type);
  take("aggregate_id", event.aggregate_id);
  take("aggregate_number", event.aggregate_id);
  take("event_type", event.event_type);
  take("event_source", event.event_source);
  take("publish_channel", event.publish_channel);
  take("topic", event.topic);
  take("routing_key", event.routing_key);
  take("event_payload", event.event_payload);
  take("event_headers", event.event_headers);
  take("trace_id", event.trace_id);
  take("remark", event.remark);
  if (given.contains("id")) event.id = std::stoll(given["id"].get<std::string>());
  if (given.contains("data")) event.event_payload = given["data"].dump();
  event.event_version = given.value("event_version", event.event_version);
  event.max_retry_count = given.value("max_retry_count", event.max_retry_count);
  const auto length = [&](const char* name) { return std::chrono::milliseconds{given[name].get<std::int64_t>()}; };
  if (given.contains("delay_ms")) event.next_retry_time = SystemClock{}.now() + length("delay_ms");
  if (given.contains("not_before_ms")) event.next_retry_time = Timestamp{length("not_before_ms")};
  return event;
}

json events_in(const std::string& url) {
  Page page;
  page.limit = 1000;
  json list = json::array();
  for (const Event& event : open_store(url).connect()->query({}, page)) {
    const json due =
        event.next_retry_time ? json(event.next_retry_time->time_since_epoch() / std::chrono::milliseconds{1}) : json();
    list.push_back({{"event_no", event.event_no}, {"event_payload", event.event_payload}, {"not_before_ms", due}});
  }
  return list;
}

json received(const json& request) {
  ReceiveOptions options{
      .secrets = request.at("secrets"),
      .clock = std::make_shared<ManualClock>(Timestamp{std::chrono::seconds{request.at("now").get<std::int64_t>()}}),
      .unverified = request.contains("unverified")};
  if (request.contains("tolerance")) options.tolerance = std::chrono::seconds{request["tolerance"].get<std::int64_t>()};
  const std::string body = base64_decode(request.at("body_base64").get<std::string>()).value_or("");
  json events = json::array();
  for (const WebhookEvent& event : receive(request.at("headers"), body, options))
    events.push_back({{"event_no", event.event_no},
                      {"origin", event.origin},
                      {"event_type", event.event_type},
                      {"event_source", event.event_source},
                      {"aggregate_type", event.aggregate_type.value_or("")},
                      {"aggregate_id", event.aggregate_id.value_or("")},
                      {"topic", event.topic.value_or("")},
                      {"content_type", event.content_type},
                      {"body_base64", base64_encode(event.body)},
                      {"attributes", event.attributes}});
  return events;
}

class Agent {
 public:
  json answer(const json& request) {
    const std::string op = request.at("op");
    if (op == "drivers") return {{"sqlite", {"sqlite3"}}, {"mysql", {"libmysqlclient"}}, {"postgres", {"libpq"}}};
    if (op == "events") return {{"result", events_in(url_)}};
    if (op == "consume_once")
      return {{"result", application_.consume_once(text_of(request.at("consumer")),
                                                   {text_of(request.at("event_no")), request.value("origin", "")})}};
    if (op == "receive") return {{"result", received(request)}};
    if (op == "append") return append(json::array({request.at("event")}), request).front();
    if (op == "append_all") return {{"result", append(request.at("events"), request)}};
    if (op == "cancel" || op == "reschedule") {
      const ChangeAnswer answer = application_.change(request.at("event_no"), event_of(request).next_retry_time);
      return {{"result", answer == ChangeAnswer::done      ? "done"
                         : answer == ChangeAnswer::unknown ? "unknown"
                                                           : "too_late"}};
    }
    if (op == "sql") {
      application_.run(request.at("sql"));
    } else if (op == "connect") {
      url_ = request.at("url");
      application_ = connect_to(Url::parse(url_));
    } else if (op == "create_schema") {
      static_cast<void>(init_store(url_));
    } else {
      const bool is_serializable = request.value("serializable", false);
      if (is_serializable && url_.starts_with("mysql")) application_.run(kSerializable);
      application_.run(op);
      if (is_serializable && url_.starts_with("postgres")) application_.run(kSerializable);
    }
    return json::object();
  }

 private:
  static constexpr const char* kSerializable = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE";

  json append(const json& given, const json& request) const {
    std::vector<NewEvent> events;
    std::transform(given.begin(), given.end(), std::back_inserter(events), event_of);
    IdGenerator next_id;
    if (request.contains("first_id"))
      next_id = [id = std::make_shared<std::int64_t>(std::stoll(request["first_id"].get<std::string>()))] {
        return (*id)++;
      };
    json answers = json::array();
    for (const AppendResult& result : application_.append(events, next_id)) {
      json answer{{"result", result.status == AppendStatus::inserted ? "inserted" : "duplicate"}};
      if (result.status == AppendStatus::cancelled) answer["result"] = "cancelled";
      if (!given[answers.size()].contains("event_no")) answer["event_no"] = events[answers.size()].event_no;
      answers.push_back(std::move(answer));
    }
    return answers;
  }

  std::string url_;
  Application application_;
};

json answer_or_failure(Agent& agent, const std::string& line) {
  try {
    return agent.answer(json::parse(line));
  } catch (const InvalidEvent& error) {
    return {{"invalid", error.field()}, {"message", error.what()}};
  } catch (const EventConflict& error) {
    return {{"conflict", error.field()}, {"event_no", error.event_no()}, {"message", error.what()}};
  } catch (const RefusedRequest& refusal) {
    constexpr std::array kReasons{"unsigned", "bad_signature", "bad_time", "malformed"};
    return {{"refused", kReasons.at(static_cast<std::size_t>(refusal.reason()))},
            {"status", refusal.status()},
            {"message", refusal.what()}};
  } catch (const std::out_of_range&) {
    return {{"cannot_tell", true}};  // The id has more than 63 bits.
  } catch (const std::exception& error) {
    return {{"error", error.what()}};
  }
}

}  // namespace
}  // namespace waybill::test

int main() try {
  waybill::test::Agent agent;
  for (std::string line; std::getline(std::cin, line);)
    std::cout << answer_or_failure(agent, line).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)
              << std::endl;
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
