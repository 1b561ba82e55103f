// Implements the URL option `fields`, which keeps only the named members of a JSON payload.

#include "shaping/field_picker.hpp"

#include <algorithm>

#include "shaping/json_text.hpp"
#include "waybill/error.hpp"
#include "waybill/json.hpp"
#include "waybill/quoting.hpp"

namespace waybill::transports {
namespace {

bool has_members(std::string_view value) { return value.starts_with('{') || value.starts_with('['); }

}  // namespace

std::vector<std::string> parts_of_name(std::string_view name) {
  const std::vector<std::string_view> parts = detail::split_at('.', name);
  if (parts.size() > kDeepestShape || std::find(parts.begin(), parts.end(), "") != parts.end()) return {};
  return {parts.begin(), parts.end()};
}

FieldPicker::FieldPicker(std::string_view list) {
  for (const std::string_view name : detail::split_at(',', list)) {
    const std::vector<std::string> parts = parts_of_name(detail::trim(name));
    if (parts.empty())
      throw ConfigError("fields: '" + printable_line(name) + "' names no member; write fields=id,customer.name, with " +
                        "at most " + std::to_string(kDeepestShape) + " parts a name");
    Member* member = &root_;
    for (const std::string& part : parts) {
      std::vector<Member>& known = member->members;
      auto found = std::lower_bound(known.begin(), known.end(), part);
      if (found == known.end() || found->name != part) found = known.insert(found, Member{part});
      member = &*found;
    }
    member->whole = true;
  }
}

std::string FieldPicker::pick(std::string_view payload) const {
  const std::string_view value = detail::trim(payload);
  if (!has_members(value)) throw InvalidEvent("event_payload", "fields: the payload is neither an object nor an array");
  std::string picked;
  put(root_, value, picked);
  return picked;
}

// An array is entered for its objects only, so the names bound the depth, and the payload does not.
void FieldPicker::put(const Member& wanted, std::string_view value, std::string& out) {
  out += value.front();
  const std::size_t empty = out.size();
  if (value.front() == '[')
    for (const std::string_view element : split_array(value, value.size())) {
      if (!detail::trim(element).starts_with('{')) continue;
      if (out.size() > empty) out += ',';
      put(wanted, detail::trim(element), out);
    }
  for (const auto& field : json_fields(value, value.size())) {
    const auto member = std::lower_bound(wanted.members.begin(), wanted.members.end(), field.first);
    if (member == wanted.members.end() || member->name != field.first) continue;
    const std::string_view text = detail::trim(field.second);
    if (!member->whole && !has_members(text)) continue;
    out.append(out.size() > empty ? ",\"" : "\"").append(json_escaped(field.first)).append("\":");
    if (member->whole)
      out += text;
    else
      put(*member, text, out);
  }
  out += value.back();
}

}  // namespace waybill::transports
