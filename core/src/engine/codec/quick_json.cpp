// Validates JSON with simdjson. Each thread keeps one parser and reuses its buffers, so only small texts are checked
// here: a large one would enlarge those buffers permanently.

#include "engine/codec/quick_json.hpp"

#include <simdjson.h>

#include "core/internal/per_thread.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxSimdjsonTextBytes = 64U << 10;  // bytes; more would make its buffers grow for good
constexpr std::size_t kMaxSimdjsonDepth = 64;

struct PerThreadSimdjsonParser : simdjson::dom::parser {};

}  // namespace

bool is_accepted_by_simdjson(std::string_view text) {
  if (text.empty() || text.size() > kMaxSimdjsonTextBytes) return false;  // it copies from where there may be nothing
  auto* parser = detail::per_thread<PerThreadSimdjsonParser>();
  if (parser == nullptr) return false;
  if (parser->max_depth() != kMaxSimdjsonDepth && parser->allocate(4096, kMaxSimdjsonDepth) != simdjson::SUCCESS)
    return false;
  return parser->parse(text.data(), text.size(), true).error() == simdjson::SUCCESS;
}

}  // namespace waybill
