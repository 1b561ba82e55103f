// Chooses and records the consumer group of a source whose URL names none, and the reader's names at a broker
// without groups.
//
// The name is recorded so that it outlasts a change of the store's origin or of the URL's hosts. The place in a store's
// own group is stored as if the URL named that group. A place under the bare URL is therefore always one in
// brokers::kSharedGroup, and shows that the store has read there.

#include "sources/store_group.hpp"

#include <algorithm>
#include <string_view>

#include "brokers/checkpoint_text.hpp"
#include "brokers/default_group.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/source_notes.hpp"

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

// The plain names, which are the origin and the source's name, belong to one reader, and a note says to
// which. As a rule that is the store itself. But up to 0.6.0 every inbox used them too, and nothing recorded which. So
// where such a place exists, the first reader to come keeps it, and with it the messages that wait in its session.
StoreReader store_reader(const Url& url, IEventRepository& store, const std::string& origin, const std::string& inbox) {
  constexpr std::string_view kInherited = "inherited ";
  const std::string source = source_name(url);
  const std::string own_hash = brokers::fingerprint_of({inbox});
  StoreReader own{origin + '\n' + inbox, source + " inbox " + own_hash};
  if (!read_source_place(store, own.place_name).checkpoint.empty()) return own;

  // An heir keeps the plain names when the URL's hosts change, since the name of its session is made of them.
  const std::string heir_record = "heir " + brokers::fingerprint_of({url.path, inbox});
  const bool has_plain_place = !read_source_place(store, source).checkpoint.empty();
  const std::string entry = notes::named(notes::kSourcePlace, "reader " + brokers::fingerprint_of({source}));
  std::string holder = store.note(entry).value_or("");
  if (holder.empty()) {
    if (!inbox.empty() && !has_plain_place && read_source_place(store, heir_record).checkpoint.empty()) return own;
    const std::string claim = std::string(has_plain_place ? kInherited : "") + own_hash;
    holder = store.replace_note(entry, "", claim) ? claim : store.note(entry).value_or("");
    if (holder == claim && !inbox.empty()) write_source_place(store, heir_record, {"1"});
  }
  if (holder.ends_with(own_hash)) return {origin, source};
  return {own.name, own.place_name, holder.starts_with(kInherited)};
}

}  // namespace waybill::input
