// Chooses and records the consumer group of a source whose URL names none.
//
// The name is recorded so that it outlasts a change of the store's origin or of the URL's hosts. The place in a store's
// own group is stored as if the URL named that group. A place under the bare URL is therefore always one in
// brokers::kSharedGroup, and shows that the store has read there.

#include "source/store_group.hpp"

#include <algorithm>
#include <string_view>

#include "broker/checkpoint_text.hpp"
#include "broker/default_group.hpp"
#include "waybill/detail/source_notes.hpp"

namespace waybill::input {
namespace {

/// Returns `waybill-ORIGIN-HASH`, with only the characters that every broker takes in a group's name.
std::string group_named_after(const std::string& origin, std::string_view path, std::string_view inbox) {
  std::string readable = origin;
  std::ranges::replace_if(
      readable, [](char c) { return c == '.' || c == ':' || c == '/' || c == '@'; }, '_');
  return "waybill-" + readable + '-' + brokers::fingerprint_of({origin, path, inbox}).substr(8);
}

}  // namespace

StoreGroup store_group(const brokers::Broker& broker, const Url& url, IEventRepository& store,
                       const std::string& origin, const std::string& inbox) {
  const std::string record = "group " + brokers::fingerprint_of({broker.scheme, url.path, inbox});
  std::string name = read_source_place(store, record).checkpoint;
  if (name.empty()) {
    const bool has_read_before = !read_source_place(store, source_name(url)).checkpoint.empty();
    name = has_read_before ? std::string{brokers::kSharedGroup}
                           : group_named_after(origin, broker.group_reads_one_path ? url.path : "", inbox);
    write_source_place(store, record, {name});
  }
  return {name, source_name(name == brokers::kSharedGroup ? url : brokers::with_default_group(broker, url, name))};
}

}  // namespace waybill::input
