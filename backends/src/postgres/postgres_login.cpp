// libpq answers whatever a server asks for, so whoever can stand in for the server gets the password by asking for it
// in clear text. The setting `require_auth` could forbid that, but libpq has it only from version 16 on. So the login
// is driven step by step here, and looks at the server's bytes before libpq reads them.
//
// Whoever drives the steps also has to keep `connect_timeout`. That is done on the steady clock, where libpq would use
// the wall clock.

#include "postgres/postgres_login.hpp"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <memory>
#include <vector>

#include "common/text_lists.hpp"
#include "postgres/postgres_errors.hpp"
#include "waybill/time.hpp"

namespace waybill::postgres {
namespace {

using LoginHandle = std::unique_ptr<PGconn, decltype(&PQfinish)>;

// In libpq's list of keys, the connection string (`dbname`) overrides the keys before it, and those after it override
// the string.
LoginHandle start_login(const Login& login) {
  std::vector<const char*> keys;
  std::vector<const char*> values;
  const std::map<std::string, std::string> string{{"dbname", login.connection}};
  for (const auto* settings : {&login.defaults, &string, &login.overrides})
    for (const auto& [key, value] : *settings) {
      keys.push_back(key.c_str());
      values.push_back(value.c_str());
    }
  keys.push_back(nullptr);
  values.push_back(nullptr);
  LoginHandle connection(PQconnectStartParams(keys.data(), values.data(), 1), PQfinish);
  if (!connection) throw std::bad_alloc();
  return connection;
}

/// Appends the bytes that libpq will read next. Returns false if none have come, and the connection has not ended.
bool peek_at_input(PGconn* connection, std::string& input) {
  std::array<char, SSL3_RT_MAX_PLAIN_LENGTH> bytes{};  // It holds a record of TLS, which is what libpq reads at once.
  auto* tls = static_cast<SSL*>(PQsslStruct(connection, "OpenSSL"));
  ERR_clear_error();
  const ssize_t count = tls != nullptr ? SSL_peek(tls, bytes.data(), static_cast<int>(bytes.size()))
                                       : ::recv(PQsocket(connection), bytes.data(), bytes.size(), MSG_PEEK);
  if (count > 0) input.append(bytes.data(), static_cast<std::size_t>(count));
  if (count >= 0) return true;
  return tls != nullptr ? SSL_get_error(tls, -1) != SSL_ERROR_WANT_READ : errno != EAGAIN && errno != EINTR;
}

/// Looks for AuthenticationCleartextPassword. A message has a letter and a length of 4 bytes that counts itself, and
/// that one has the letter R and goes on with the number 3.
bool asks_for_cleartext(std::string_view input) {
  const auto number_at = [&](std::size_t at) {
    std::uint64_t number = 0;
    for (const char byte : input.substr(at, 4)) number = number << 8U | static_cast<unsigned char>(byte);
    return number;
  };
  for (; input.size() >= 9; input.remove_prefix(std::min<std::uint64_t>(1 + number_at(1), input.size())))
    if (input.front() == 'R' && number_at(5) == 3) return true;
  return false;
}

/// Runs the steps of the login until it has succeeded or failed. Returns false if the current server took too long.
bool run_login(PGconn* connection, const Login& login) {
  std::string address;
  std::string input;
  Duration deadline{0};
  bool has_timed_out = false;
  for (auto step = PGRES_POLLING_WRITING; step != PGRES_POLLING_OK && PQstatus(connection) != CONNECTION_BAD;) {
    const std::string ip = PQhostaddr(connection);
    if (const std::string now = ip + ' ' + PQhost(connection) + ' ' + PQport(connection); now != address) {
      address = now;
      deadline = steady_time() + login.timeout;
      has_timed_out = false;
    }
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - steady_time()).count();
    pollfd socket{PQsocket(connection), static_cast<short>(step == PGRES_POLLING_READING ? POLLIN : POLLOUT), 0};
    const int ready = ::poll(&socket, 1, login.timeout.count() == 0 ? -1 : static_cast<int>(left > 0 ? left : 0));
    if (ready < 0) continue;
    if (ready == 0) {
      if (PQstatus(connection) != CONNECTION_STARTED || has_timed_out) return false;
      ::shutdown(socket.fd, SHUT_RDWR);  // libpq takes that for a refusal, and goes on to the next address.
      has_timed_out = true;
    }
    if (PQstatus(connection) != CONNECTION_AWAITING_RESPONSE) {
      input.clear();
    } else if (!login.allows_cleartext && !ip.empty() && PQgssEncInUse(connection) == 0) {
      if (!peek_at_input(connection, input)) continue;
      if (asks_for_cleartext(input))
        throw ServerError(ErrorCode::denied,
                          "the server asks for the password itself, which it may only with sslmode=verify-full or "
                          "verify-ca, or with cleartext=yes",
                          {.breaks_connection = true});
    }
    step = PQconnectPoll(connection);
  }
  return !has_timed_out;
}

/// Takes the current server out of the lists of hosts, addresses and ports. Returns false if no other is left.
bool leave_out_current_server(PGconn* connection, Login& login) {
  const std::unique_ptr<PQconninfoOption, decltype(&PQconninfoFree)> all(PQconninfo(connection), PQconninfoFree);
  std::map<std::string, std::vector<std::string>> lists{{"host", {}}, {"hostaddr", {}}, {"port", {}}};
  for (const PQconninfoOption* one = all.get(); one != nullptr && one->keyword != nullptr; ++one)
    if (lists.contains(one->keyword) && one->val != nullptr) lists[one->keyword] = backends::split_at(one->val, ",");
  const std::vector<std::string> names = lists["host"].empty() ? lists["hostaddr"] : lists["host"];
  for (std::size_t at = 0; names.size() > 1 && at < names.size(); ++at) {
    const bool has_own_port = lists["port"].size() == names.size() && !lists["port"][at].empty();
    if (names[at] != PQhost(connection) || (has_own_port && lists["port"][at] != PQport(connection))) continue;
    for (auto& [key, list] : lists) {
      if (list.size() != names.size()) continue;
      list.erase(list.begin() + static_cast<std::ptrdiff_t>(at));
      login.overrides[key] = backends::list_of(list, ",");
    }
    return true;
  }
  return false;
}

}  // namespace

PGconn* log_in(Login login) {
  for (;;) {
    LoginHandle connection = start_login(login);
    if (run_login(connection.get(), login)) return connection.release();
    if (!leave_out_current_server(connection.get(), login))
      throw ServerError(ErrorCode::unavailable,
                        std::string{"connection to server at \""} + PQhost(connection.get()) + "\", port " +
                            PQport(connection.get()) + " failed: timeout expired",
                        {.breaks_connection = true});
  }
}

}  // namespace waybill::postgres
