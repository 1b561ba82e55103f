// Implements the URL option `fields`, which keeps only the named members of a JSON payload.
//
// The names are kept as a tree of Members. With `fields=id,items.sku`, the payload
// `{"id":1,"note":"x","items":[{"sku":"a","count":2}]}` becomes `{"id":1,"items":[{"sku":"a"}]}`.

#include "features/shaping/field_picker.hpp"

#include <algorithm>

#include "common/json_text.hpp"
#include "core/internal/quoting.hpp"
#include "waybill/error.hpp"
#include "waybill/json.hpp"

namespace waybill::transports {
namespace {

bool is_object_or_array(std::string_view value) { return value.starts_with('{') || value.starts_with('['); }

}  // namespace

std::vector<std::string> split_dotted_name(std::string_view name) {
  const std::vector<std::string_view> parts = detail::split_at('.', name);
  if (parts.size() > kMaxNestingDepth || std::find(parts.begin(), parts.end(), "") != parts.end()) return {};
  return {parts.begin(), parts.end()};
}

FieldPicker::FieldPicker(std::string_view list) {
  for (const std::string_view name : detail::split_at(',', list)) {
    const std::vector<std::string> parts = split_dotted_name(detail::trim(name));
    if (parts.empty())
      throw ConfigError("fields: '" + printable_line(name) + "' names no member; write fields=id,customer.name, with " +
                        "at most " + std::to_string(kMaxNestingDepth) + " parts a name");
    Member* member = &root_;
    for (const std::string& part : parts) {
      std::vector<Member>& known = member->members;
      auto found = std::lower_bound(known.begin(), known.end(), part);
      if (found == known.end() || found->name != part) found = known.insert(found, Member{part});
      member = &*found;
    }
    member->keeps_whole_value = true;
  }
}

std::string FieldPicker::pick(std::string_view payload) const {
  const std::string_view value = detail::trim(payload);
  if (!is_object_or_array(value))
    throw InvalidEvent("event_payload", "fields: the payload is neither an object nor an array");
  std::string picked;
  append_picked(root_, value, picked);
  return picked;
}

// Appends the object or array `value` with only the wanted members. Of an array, each object is picked from and all
// other elements are dropped. So the names bound the depth of the recursion, and the payload does not.
void FieldPicker::append_picked(const Member& wanted, std::string_view value, std::string& out) {
  out += value.front();
  const std::size_t empty = out.size();
  if (value.front() == '[')
    for (const std::string_view element : split_array(value, value.size())) {
      if (!detail::trim(element).starts_with('{')) continue;
      if (out.size() > empty) out += ',';
      append_picked(wanted, detail::trim(element), out);
    }
  for (const auto& field : json_fields(value, value.size())) {
    const auto member = std::lower_bound(wanted.members.begin(), wanted.members.end(), field.first);
    if (member == wanted.members.end() || member->name != field.first) continue;
    const std::string_view text = detail::trim(field.second);
    if (!member->keeps_whole_value && !is_object_or_array(text)) continue;
    out.append(out.size() > empty ? ",\"" : "\"").append(json_escaped(field.first)).append("\":");
    if (member->keeps_whole_value)
      out += text;
    else
      append_picked(*member, text, out);
  }
  out += value.back();
}

}  // namespace waybill::transports
