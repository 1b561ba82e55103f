// A receiver whose work takes effect once for each event. The tests' HTTP server stands for the application's.

#include <SQLiteCpp/SQLiteCpp.h>
#include <SQLiteCpp/VariadicBind.h>
#include <unistd.h>

#include <iostream>

#include "core/internal/text_file.hpp"
#include "transports/http_server.hpp"
#include "waybill/backends/sqlite.hpp"
#include "waybill/transports/receive.hpp"

using waybill::test::http_reply;

int main() {  // NOLINT(bugprone-exception-escape): a receiver that cannot start may as well abort.
  const waybill::ReceiveOptions options{.secrets = waybill::read_setting_lines("webhook.secret", "secrets")};
  SQLite::Database database("billing.db", SQLite::OPEN_READWRITE, 5000);
  waybill::SqliteInbox inbox(database.getHandle());
  const waybill::test::HttpServer server([&](const waybill::test::HttpRequest& request) {
    try {
      SQLite::Transaction transaction(database);
      for (const waybill::WebhookEvent& event : waybill::receive(request.headers, request.body, options)) {
        if (!inbox.consume_once("billing", event.identity())) continue;
        SQLite::Statement insert(database, "INSERT INTO received VALUES (?, ?, ?)");
        SQLite::bind(insert, event.event_no, event.event_type, event.body);
        insert.exec();
      }
      transaction.commit();
      return http_reply(200);
    } catch (const waybill::RefusedRequest& refusal) {
      return http_reply(refusal.status(), refusal.what());
    }
  });
  std::cout << server.port() << std::endl;
  return ::pause();
}
