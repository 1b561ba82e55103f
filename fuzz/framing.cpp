// A file, a pipe or a body with events in any form.

#include <tuple>
#include <vector>

#include "fuzz.hpp"
#include "transports/internal/event_reader.hpp"

namespace waybill::fuzz {
namespace {

using input::EventReader;
using input::FormError;
using input::MemorySource;
using input::ReadOptions;
using Items = std::vector<std::tuple<std::uint64_t, std::string, NewEvent>>;

std::optional<Items> items_of(std::string_view bytes, std::size_t piece, const ReadOptions& options) {
  return unless_refused<FormError>([&] {
    MemorySource source{bytes, piece};
    EventReader reader{source, options};
    Items items;
    while (auto item = reader.next()) {
      must(utf8_length(item->refusal).has_value(), "a refusal is valid text");
      for (const std::string& warning : item->warnings)
        must(std::all_of(warning.begin(), warning.end(), [](char c) { return c >= ' ' && c <= '~'; }),
             "a warning can be a header of HTTP");
      items.emplace_back(item->place.line, item->refusal, item->event);
    }
    return items;
  });
}

void check_file(std::string_view bytes, const ReadOptions& options) {
  const auto items = items_of(bytes, input::kPieceBytes, options);
  must(items == items_of(bytes, 1 + bytes.size() % 3, options), "it does not matter in which pieces the bytes come");
  const auto checked = unless_refused<FormError>([&] {
    MemorySource source{bytes};
    EventReader{source, options}.check();
    return true;
  });
  must(checked.has_value() == items.has_value(), "the check refuses just what reading would");
}

void check_stream(std::string bytes, ReadOptions options) {
  options.live = true;
  bytes.insert(0, "{}\n");  // Under a header, the lines would be rows of a table.
  bytes += '\n';
  bytes += R"({"event_no":"last","aggregate_type":"A","aggregate_id":1,"event_type":"T","event_payload":0})";
  const Items items = items_of(bytes, 7, options).value_or(Items{});
  must(!items.empty() && std::get<NewEvent>(items.back()).event_no == "last", "no bad line costs a stream a good one");
}

}  // namespace

void check(std::string_view input) {
  ReadOptions options;
  options.max_record = 200;  // within the reach of short inputs
  options.is_json = options.decode_payload = input.size() % 2 == 1;
  check_file(input, options);
  check_stream(std::string{input}, options);
}

}  // namespace waybill::fuzz
