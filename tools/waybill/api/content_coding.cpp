// Decompresses the body of an HTTP request according to its Content-Encoding (gzip or deflate), within a size limit.

#include "content_coding.hpp"

#include <algorithm>
#include <optional>
#include <sstream>
#include <vector>

#include "core/internal/choice.hpp"
#include "server/access.hpp"
#include "transports/internal/compression.hpp"

namespace waybill::cli::api {
namespace {

constexpr std::size_t kMaxContentCodings = 2;  // each may cost the work of a whole body

std::optional<std::string> inflate_zlib_or_raw(std::string_view body, std::size_t most) {
  try {
    return input::inflated(body, input::Wrapper::zlib, most);
  } catch (const input::FormError&) {
    return input::inflated(body, input::Wrapper::none, most);  // some send it without zlib's wrapper
  }
}

bool is_one_of_choices(const std::string& text, const char* words) { return !detail::find_choice(text, words).empty(); }

/// Returns the codings in the order in which they were applied.
std::vector<std::string> codings_of(const server::HttpRequest& request) {
  std::string list;
  for (const auto& [name, value] : request.headers)
    if (is_one_of_choices(name, "Content-Encoding")) list.append(value).append(" ");
  std::replace(list.begin(), list.end(), ',', ' ');
  std::istringstream words(list);
  std::vector<std::string> codings;
  for (std::string word; words >> word;)
    // Some clients put their character set there.
    if (!is_one_of_choices(word, "identity|utf-8|utf8")) codings.push_back(word);
  return codings;
}

server::HttpResponse unknown_coding_response() {
  auto refusal = server::error_response(415, "unknown_coding", "Content-Encoding is gzip or deflate, two at most");
  refusal.headers.emplace_back("Accept-Encoding", "gzip, deflate");
  return refusal;
}

}  // namespace

server::HttpResponse too_long_unpacked() { return {413, "the body is too long when it is unpacked\n"}; }

std::variant<std::string, server::HttpResponse> decoded_body(const server::HttpRequest& request, std::size_t most) {
  const std::vector<std::string> codings = codings_of(request);
  if (codings.size() > kMaxContentCodings) return unknown_coding_response();
  std::string body = request.body;
  for (auto coding = codings.rbegin(); coding != codings.rend(); ++coding) {
    const bool is_gzip = is_one_of_choices(*coding, "gzip|x-gzip");
    if (!is_gzip && !is_one_of_choices(*coding, "deflate")) return unknown_coding_response();
    try {
      auto plain = is_gzip ? input::inflated(body, input::Wrapper::gzip, most) : inflate_zlib_or_raw(body, most);
      if (!plain) return too_long_unpacked();
      body = std::move(*plain);
    } catch (const input::FormError&) {
      return server::error_response(400, "invalid", "the body is damaged, cut short or not " + *coding);
    }
  }
  return body;
}

}  // namespace waybill::cli::api
