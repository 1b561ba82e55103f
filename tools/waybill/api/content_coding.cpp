#include "content_coding.hpp"

#include <strings.h>
#define ZLIB_CONST
#include <zlib.h>

#include <algorithm>
#include <array>
#include <memory>
#include <new>
#include <sstream>
#include <vector>

#include "server/access.hpp"

namespace waybill::cli::api {
namespace {

// zlib's windowBits.
constexpr int kGzipFormat = MAX_WBITS + 16;
constexpr int kZlibFormat = MAX_WBITS;
constexpr int kBareFormat = -MAX_WBITS;
constexpr std::size_t kMostCodings = 2;  // each may cost the work of a whole body

enum class Inflated { whole, damaged, too_long };

/// Changes the body only when all of it came out.
Inflated inflate_body(int format, std::string& body, std::size_t most) {
  z_stream stream{};
  if (inflateInit2(&stream, format) != Z_OK) throw std::bad_alloc();
  const std::unique_ptr<z_stream, int (*)(z_stream*)> end(&stream, inflateEnd);
  stream.next_in = reinterpret_cast<const Bytef*>(body.data());
  stream.avail_in = static_cast<uInt>(body.size());
  std::string plain;
  std::array<char, 16U << 10> block{};
  for (int status = Z_OK; status != Z_STREAM_END || stream.avail_in > 0;) {
    if (status == Z_STREAM_END) inflateReset(&stream);  // gzip may have several members
    stream.next_out = reinterpret_cast<Bytef*>(block.data());
    stream.avail_out = static_cast<uInt>(block.size());
    status = inflate(&stream, Z_NO_FLUSH);
    if (status == Z_MEM_ERROR) throw std::bad_alloc();
    if (status != Z_OK && status != Z_STREAM_END) return Inflated::damaged;
    const std::size_t size = block.size() - stream.avail_out;
    if (size > most - plain.size()) return Inflated::too_long;
    plain.append(block.data(), size);
  }
  body = std::move(plain);
  return Inflated::whole;
}

bool is_word(const std::string& text, const char* word) { return ::strcasecmp(text.c_str(), word) == 0; }

/// In the order in which they were applied.
std::vector<std::string> codings_of(const server::HttpRequest& request) {
  std::string list;
  for (const auto& [name, value] : request.headers)
    if (is_word(name, "Content-Encoding")) list.append(value).append(" ");
  std::replace(list.begin(), list.end(), ',', ' ');
  std::istringstream words(list);
  std::vector<std::string> codings;
  for (std::string word; words >> word;)
    // Some clients put their character set there.
    if (!is_word(word, "identity") && !is_word(word, "utf-8") && !is_word(word, "utf8")) codings.push_back(word);
  return codings;
}

server::HttpResponse unknown_coding() {
  auto refusal = server::error_response(415, "unknown_coding", "Content-Encoding is gzip or deflate, two at most");
  refusal.headers.emplace_back("Accept-Encoding", "gzip, deflate");
  return refusal;
}

}  // namespace

std::variant<std::string, server::HttpResponse> decoded_body(const server::HttpRequest& request, std::size_t most) {
  const std::vector<std::string> codings = codings_of(request);
  if (codings.size() > kMostCodings) return unknown_coding();
  std::string body = request.body;
  for (auto coding = codings.rbegin(); coding != codings.rend(); ++coding) {
    const bool is_gzip = is_word(*coding, "gzip") || is_word(*coding, "x-gzip");
    if (!is_gzip && !is_word(*coding, "deflate")) return unknown_coding();
    Inflated outcome = inflate_body(is_gzip ? kGzipFormat : kZlibFormat, body, most);
    // Some send deflate without zlib's wrapper.
    if (outcome == Inflated::damaged && !is_gzip) outcome = inflate_body(kBareFormat, body, most);
    if (outcome == Inflated::damaged)
      return server::error_response(400, "invalid", "the body is damaged, cut short or no " + *coding);
    if (outcome == Inflated::too_long) return server::HttpResponse{413, "the body is too long when it is unpacked\n"};
  }
  return body;
}

}  // namespace waybill::cli::api
