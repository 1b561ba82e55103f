// The agent for the C++ outboxes. README.md has the protocol.

#include <SQLiteCpp/SQLiteCpp.h>

#include <array>
#include <iostream>
#include <nlohmann/json.hpp>

#include "support/plain_client.hpp"
#include "support/postgres_server.hpp"
#include "waybill/backends/mysql_outbox.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/backends/postgres_outbox.hpp"
#include "waybill/backends/sqlite.hpp"
#include "waybill/error.hpp"

namespace waybill::test {
namespace {

using nlohmann::json;

/// What the agent needs of an application's connection.
struct Application {
  std::function<void(const std::string&)> run;
  std::function<AppendResult(const NewEvent&)> append;
  std::function<bool(const std::string&, const std::string&)> consume_once;
};

template <class Outbox, class Inbox, class Connection, class Handle>
Application application_on(const std::shared_ptr<Connection>& connection, Handle* handle,
                           std::function<void(const std::string&)> run) {
  return {std::move(run), [connection, handle](const NewEvent& event) { return Outbox(handle).append(event); },
          [handle](const std::string& consumer, const std::string& no) {
            return Inbox(handle).consume_once(consumer, no);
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
  NewEvent event;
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

class Agent {
 public:
  json answer(const json& request) {
    const std::string op = request.at("op");
    if (op == "drivers") return {{"sqlite", {"sqlite3"}}, {"mysql", {"libmysqlclient"}}, {"postgres", {"libpq"}}};
    if (op == "events") return {{"result", events_in(url_)}};
    if (op == "consume_once")
      return {{"result", application_.consume_once(text_of(request.at("consumer")), text_of(request.at("event_no")))}};
    if (op == "append") {
      const AppendResult result = application_.append(event_of(request.at("event")));
      constexpr std::array kResults{"inserted", "duplicate", "conflict"};
      return {{"result", kResults.at(static_cast<std::size_t>(result.status))}, {"field", result.difference}};
    }
    if (op == "connect") {
      url_ = request.at("url");
      application_ = connect_to(Url::parse(url_));
    } else if (op == "create_schema") {
      static_cast<void>(init_store(url_));
    } else {
      application_.run(op);
    }
    return json::object();
  }

 private:
  std::string url_;
  Application application_;
};

json answer_or_failure(Agent& agent, const std::string& line) {
  try {
    return agent.answer(json::parse(line));
  } catch (const InvalidEvent& error) {
    return {{"invalid", error.field()}, {"message", error.what()}};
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
