#pragma once
// Authentication and authorization for the HTTP server: bearer tokens, and the roles that they grant.

#include <array>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "server/http_server.hpp"

namespace waybill::server {

enum class Role {
  read,     ///< look at events
  ingest,   ///< put events in
  operate,  ///< look, retry, cancel, send, archive
  manage,   ///< look, and manage subscriptions
};

inline constexpr std::array kRoles{Role::read, Role::ingest, Role::operate, Role::manage};

/// Returns the name that a token file uses.
[[nodiscard]] std::string_view to_string(Role role);

/// Returns whether a host is `localhost`, 127.0.0.1 or ::1.
[[nodiscard]] bool is_loopback_host(std::string_view host);

struct Caller {
  std::string name;
  std::set<Role> roles{};

  [[nodiscard]] bool may(Role needed) const noexcept;
  /// Returns the one role that says most of what the caller may do with events.
  [[nodiscard]] Role main_role() const noexcept;
};

/// Bearer tokens and the roles behind them. Thread-safe.
class Access {
 public:
  /// Nobody needs a token: for a server that only this machine reaches. Other users than the server's own and root
  /// are refused, and so are requests that a page of another origin made a browser send.
  Access() = default;
  /// Lines of `ROLE NAME TOKEN`, ROLE being read, ingest, operate or manage, or several with commas between them.
  /// `#` begins a comment at the start of a line or behind a blank. Throws ConfigError, which names `path`.
  [[nodiscard]] static Access from_text(const std::string& text, const std::string& path);
  [[nodiscard]] static Access from_file(const std::string& path);

  /// Returns an Access whose callers may read at most.
  [[nodiscard]] Access read_only_copy() const;

  /// Returns an Access that, without tokens, lets in every user of the machine.
  [[nodiscard]] Access copy_for_metrics() const;

  /// Returns the caller, or the answer that refuses it: 401 without a known token, 403 without the role.
  [[nodiscard]] std::variant<Caller, HttpResponse> check(const HttpRequest& request, Role needed) const;
  [[nodiscard]] bool needs_token() const noexcept { return !tokens_.empty(); }

 private:
  using Digest = std::array<unsigned char, 32>;
  struct Token {
    Digest digest;
    Caller caller;
  };
  std::vector<Token> tokens_;
  bool serves_other_users_{false};
  Caller caller_without_token_{"local", {kRoles.begin(), kRoles.end()}};  ///< Who asks where there are no tokens.
};

/// {"error": {"code": …, "message": …}}
[[nodiscard]] HttpResponse error_response(unsigned status, const std::string& code, const std::string& message);

}  // namespace waybill::server
