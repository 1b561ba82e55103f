// Parses an address to listen on. It has a file of its own because a build without the HTTP server needs it too, for
// ZeroMQ's endpoints.

#include "server/http_server.hpp"
#include "waybill/error.hpp"
#include "waybill/url.hpp"

namespace waybill::server {

ListenAddress ListenAddress::parse(const std::string& text) {
  const bool bare = !text.empty() && text.find_first_not_of("0123456789") == std::string::npos;
  const std::string wrong = "'" + text + "' is no address to listen on, such as 127.0.0.1:9464, [::1]:9464 or 9464";
  try {
    const Url url = Url::parse("tcp://" + (bare ? "127.0.0.1:" + text : text));
    if (url.host.empty() || !url.port || !url.path.empty() || !url.query.empty() || !url.user.empty())
      throw ConfigError(wrong);
    return {url.host, *url.port};
  } catch (const ConfigError&) {
    throw ConfigError(wrong);
  }
}

}  // namespace waybill::server
