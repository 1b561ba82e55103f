// Renders the Mustache template of a destination (the options `template` and `template_file`) for an event.
//
// The Mustache library passes only a tag's name to its source of values. It can't escape for JSON, and does not limit
// its work. So the template is rewritten once: each tag's name becomes an index into a table, which says what kind of
// tag it is, how its value is escaped, and what it costs against the limit on work.
//
// TemplateCompiler does the rewriting. With the bytes 1 and 2 as delimiters, shown here as < and >, the template
// `{{#payload.items}}{{sku}}{{/payload.items}}` becomes `<#0><&1></0>`. The `&` turns off the library's own escaping.
// For each event, EventRenderContext then answers the library's look-ups of those indexes. A "round" is one repetition
// of a section, for one item of its list.

#include "features/shaping/body_template.hpp"

#include <algorithm>
#include <array>
#include <kainjow/mustache.hpp>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "common/json_text.hpp"
#include "core/internal/quoting.hpp"
#include "features/shaping/field_picker.hpp"
#include "waybill/codec.hpp"
#include "waybill/limits.hpp"
#include "waybill/options.hpp"

namespace waybill::transports {
namespace {

namespace mustache = kainjow::mustache;
using TemplateNode = mustache::component<std::string>;
using TagType = mustache::tag_type;

constexpr std::size_t kMaxTemplateBytes = 16U << 10;  ///< the library's parser recurses, and copies each section
constexpr std::size_t kMaxRenderedBodyBytes = 4U << 20;
/// Work is counted in bytes read or written; a look-up or a round of a section counts as so many more.
constexpr std::size_t kRenderBudgetPerStep = 16;
constexpr std::uint64_t kRenderBudgetPerEventByte = 16;

constexpr std::array<std::string_view, 12> kTemplateVariableNames{
    "event_no", "event_type",  "event_version", "event_source", "aggregate_type", "aggregate_id",
    "topic",    "routing_key", "trace_id",      "create_time",  "payload",        "headers"};

/// Says where in XML or HTML a value stands.
enum class MarkupContext { text, attribute, comment, cdata };

/// Returns the context of a value that follows this text of the template.
MarkupContext markup_context_after(std::string_view markup) {
  const auto is_within = [markup](std::string_view opening, std::string_view closing) {
    const std::size_t at = markup.rfind(opening);
    return at != std::string_view::npos && markup.find(closing, at) == std::string_view::npos;
  };
  if (is_within("<![CDATA[", "]]>")) return MarkupContext::cdata;
  if (is_within("<!--", "-->")) return MarkupContext::comment;
  return is_within("<", ">") ? MarkupContext::attribute : MarkupContext::text;
}

/// XML 1.0 has no way to write most control characters, U+FFFE and U+FFFF (2.2), so they become U+FFFD. Its parsers
/// turn a carriage return into a line feed (2.11), and in an attribute all blanks into spaces (3.3.3); a comment must
/// not hold two hyphens (2.5).
std::string markup_escaped(const std::string& value, MarkupContext markup_context) {
  constexpr std::string_view kReplacement = "\xEF\xBF\xBD";
  std::string text;
  for (const char c : mustache::html_escape(value)) {
    const bool would_change = markup_context == MarkupContext::attribute ? c != ' ' && is_json_blank(c)
                              : markup_context == MarkupContext::comment
                                  ? c == '-'
                                  : c == '\r' && markup_context == MarkupContext::text;
    if (would_change)
      text += "&#" + std::to_string(c) + ";";
    else if (static_cast<unsigned char>(c) < ' ' && !is_json_blank(c))
      text += kReplacement;
    else
      // U+FFFE and U+FFFF differ from U+FFFD only in their last byte.
      text += (c == '\xBE' || c == '\xBF') && text.ends_with("\xEF\xBF") ? kReplacement.back() : c;
  }
  return text;
}

struct TemplateTag {
  TagType type;
  std::vector<std::string> name;  ///< The name `.` has no parts.
  bool in_json_string;            ///< The tag is within a string of a JSON body.
  MarkupContext markup_context;   ///< The place applies to a body of XML or HTML.
  std::size_t render_cost;        ///< The cost is charged for the look-up and for each round of a section.
};

/// Calls `drop(at)` for each comma of JSON text that is followed by `]` or `}`. Templates leave such commas, because
/// Mustache can't tell a list's last round from the others.
template <class Drop>
void find_trailing_commas(std::string_view json, const Drop& drop) {
  JsonStringState state;
  for (std::size_t at = 0; at < json.size(); state.feed(json[at++])) {
    if (json[at] != ',' || state.is_in_string()) continue;
    const std::size_t next = json.find_first_not_of(" \t\r\n", at + 1);
    if (next != std::string_view::npos && (json[next] == ']' || json[next] == '}')) drop(at);
  }
}

/// Checks a template and numbers its tags.
class TemplateCompiler {
 public:
  TemplateCompiler(const std::string& option, const std::string& text, BodyType type)
      : option_name_(option), text_(text), is_json_(type == BodyType::json) {
    check_characters();
    mustache::context<std::string> none;
    mustache::context_internal<std::string> state{none};
    TemplateNode root;
    std::string error;
    const mustache::parser<std::string> parser{text, state, root, error};
    if (const std::size_t at = error.rfind(" at "); at != std::string::npos)
      fail(std::stoul(error.substr(at + 4)), error.substr(0, at));
    compile_children(root, 0, false);
    if (!is_json_) return;
    check_json(root, false);
    check_json(root, true);
  }

  /// The rewritten template uses delimiters that check_characters() lets no template hold.
  std::string template_with_tag_indexes{"{{=\1 \2=}}"};
  std::vector<TemplateTag> tags;

 private:
  [[noreturn]] void fail(std::size_t at, const std::string& what) const {
    const std::string_view before = std::string_view{text_}.substr(0, at);
    const std::string_view line = before.substr(before.rfind('\n') + 1);
    throw ConfigError(option_name_ + ": line " + std::to_string(std::count(before.begin(), before.end(), '\n') + 1) +
                      ", column " + std::to_string(utf8_length(line).value_or(line.size()) + 1) + ": " +
                      printable_line(what));
  }

  void check_characters() const {
    if (detail::trim(text_).empty()) fail(0, "it is empty");
    if (!utf8_length(text_)) fail(0, "it is not UTF-8");
    if (text_.size() > kMaxTemplateBytes) fail(kMaxTemplateBytes, "a template has at most 16 KiB");
    for (std::size_t at = 0; at < text_.size(); ++at)
      if (static_cast<unsigned char>(text_[at]) < ' ' && !is_json_blank(text_[at])) fail(at, "a control character");
  }

  /// `in_value` says that an enclosing section has a value, whose members are valid names too.
  void compile_children(const TemplateNode& parent, std::size_t depth, bool in_value) {
    for (const TemplateNode& node : parent.children) {
      if (node.is_text()) {
        template_with_tag_indexes += node.text;
        if (is_json_) std::for_each(node.text.begin(), node.text.end(), [&](char c) { json_string_state_.feed(c); });
      } else if (node.tag.type == TagType::partial) {
        fail(node.position, "a template can't include another");
      } else if (json_string_state_.within_escape()) {
        fail(node.position, "a tag within a backslash escape");
      } else if (node.tag.is_section_begin()) {
        compile_section(node, depth, in_value);
      } else if (node.tag.type == TagType::variable || node.tag.type == TagType::unescaped_variable) {
        template_with_tag_indexes += "\1&" + add_tag(node, in_value) + "\2";
      }
    }
  }

  void compile_section(const TemplateNode& node, std::size_t depth, bool in_value) {
    if (depth == kMaxNestingDepth)
      fail(node.position, "more than " + std::to_string(depth) + " sections in one another");
    const bool is_inverted = node.tag.type == TagType::section_begin_inverted;
    const bool in_json_string = json_string_state_.is_in_string();
    const std::string number = add_tag(node, in_value);
    if (is_inverted) inverted_section_names_.insert(node.tag.name);
    template_with_tag_indexes += (is_inverted ? "\1^" : "\1#") + number + "\2";
    compile_children(node, depth + 1, in_value || !is_inverted);
    template_with_tag_indexes += "\1/" + number + "\2";
    // Else the event would decide whether later values stand in a string.
    if (json_string_state_.is_in_string() != in_json_string || json_string_state_.within_escape())
      fail(node.position, "the quotes in this section are not in pairs");
  }

  std::string add_tag(const TemplateNode& node, bool in_value) {
    const std::string& name = node.tag.name;
    std::vector<std::string> parts = split_dotted_name(name);
    if ((parts.empty() && name != ".") || name.find_first_of("{}") != std::string::npos)
      fail(node.position, "'" + name + "' is not a name");
    const std::string first = parts.empty() ? name : parts.front();
    if (!in_value && std::find(kTemplateVariableNames.begin(), kTemplateVariableNames.end(), first) ==
                         kTemplateVariableNames.end()) {
      const std::vector<std::string> known(kTemplateVariableNames.begin(), kTemplateVariableNames.end());
      const std::string near = nearest_name(first, known);
      fail(node.position,
           "an event has no '" + first + "'; did you mean " + (near.empty() ? "payload." + name : near) + "?");
    }
    const std::size_t length = node.tag.section_text ? node.tag.section_text->size() : 0;
    const MarkupContext markup_context =
        is_json_ ? MarkupContext::text : markup_context_after(template_with_tag_indexes);
    tags.push_back({node.tag.type, std::move(parts), json_string_state_.is_in_string(), markup_context,
                    kRenderBudgetPerStep + name.size() + length});
    return std::to_string(tags.size() - 1);
  }

  /// Checks that a sample rendering is valid JSON. The sample has `0` for each value, and one round of each section.
  /// With `inverted`, it has the inverted sections in place of their opposites. Every character stays where it is, so a
  /// fault in the sample is at its place in the template.
  void check_json(const TemplateNode& root, bool inverted) const {
    std::string sample(text_.size(), ' ');
    write_sample_rendering(root, inverted, sample);
    find_trailing_commas(sample, [&](std::size_t at) { sample[at] = ' '; });
    const std::optional<std::string> fault = json_fault(sample);
    if (!fault) return;
    constexpr std::string_view kPlace = "not valid JSON at byte ";
    const std::size_t at = fault->starts_with(kPlace) ? std::stoul(fault->substr(kPlace.size())) - 1 : 0;
    fail(at, "not valid JSON" + fault->substr(std::min(fault->find(':'), fault->size())) +
                 "; another kind of body needs content_type");
  }

  void write_sample_rendering(const TemplateNode& parent, bool inverted, std::string& sample) const {
    for (const TemplateNode& node : parent.children) {
      const TagType type = node.tag.type;
      if (node.is_text()) sample.replace(node.position, node.text.size(), node.text);
      if (type == TagType::variable || type == TagType::unescaped_variable) sample[node.position] = '0';
      if (type == TagType::section_begin ? !inverted || !inverted_section_names_.contains(node.tag.name) : inverted)
        write_sample_rendering(node, inverted, sample);
    }
  }

  const std::string& option_name_;
  const std::string& text_;
  bool is_json_;
  JsonStringState json_string_state_;
  std::set<std::string> inverted_section_names_;  ///< names that have an inverted section
};

/// Presents one event as the library's source of values. It parses only the parts of the payload that are named.
class EventRenderContext final : public mustache::basic_context<std::string> {
 public:
  EventRenderContext(const std::vector<TemplateTag>& tags, BodyType type, const Event& event)
      : tags_(tags),
        type_(type),
        event_json_(to_json(event, false)),
        render_budget_left_(kMaxRenderedBodyBytes +
                            kRenderBudgetPerEventByte * (event_json_.size() + event.event_payload.size())) {
    Members& root = parsed_objects_[event_json_.data()];
    for (const auto& [column, value] : json_fields(event_json_, event_json_.size())) {
      const std::string name = column == "event_headers" ? "headers" : column;
      if (std::find(kTemplateVariableNames.begin(), kTemplateVariableNames.end(), name) != kTemplateVariableNames.end())
        root[name] = value;
    }
    root["payload"] = detail::trim(event.event_payload);
    context_stack_.push_back({event_json_, {}});
  }

  const mustache::data* get(const std::string& number) const override {
    const TemplateTag& tag = tags_[std::stoul(number)];
    spend_render_budget(tag.render_cost);
    const std::string_view value = resolve_name(tag.name);
    if (tag.type == TagType::section_begin_inverted)
      return section_items_of(value).values.empty() ? nullptr : &true_value_;
    if (tag.type == TagType::section_begin) {
      next_section_ = {&section_items_of(value), tag.render_cost};
      return &next_section_.items->list;
    }
    const std::string text = escaped_for_body(value, tag);
    spend_render_budget(std::max(text.size(), value.size()));
    last_value_ = mustache::data{text};
    return &last_value_;
  }

  /// The library calls this at the start of each round, with an item of the list that get() has returned. The items are
  /// dummies, and only their index tells which JSON value is meant.
  void push(const mustache::data* round) override {
    spend_render_budget(next_section_.render_cost);
    const SectionItems& items = *next_section_.items;
    context_stack_.push_back(
        {items.values[static_cast<std::size_t>(round - items.list.list_value().data())], next_section_});
  }

  void pop() override {
    next_section_ = context_stack_.back().section;
    context_stack_.pop_back();
  }

  const mustache::data* get_partial(const std::string&) const override { return nullptr; }

 private:
  using Members = std::map<std::string, std::string_view>;
  /// Holds the items of a section: the library walks `list`, whose items stand for `values`.
  struct SectionItems {
    std::vector<std::string_view> values;
    mustache::data list{mustache::data::type::list};
  };
  struct Section {
    const SectionItems* items{nullptr};
    std::size_t render_cost{0};
  };
  struct ContextFrame {
    std::string_view value;
    Section section;
  };

  void spend_render_budget(std::size_t work) const {
    if (work > render_budget_left_) throw InvalidEvent("", "template: this event takes too much work to render");
    render_budget_left_ -= work;
  }

  /// Returns "" if there is no such member.
  std::string_view member_of(std::string_view object, const std::string& name) const {
    if (!object.starts_with('{')) return {};
    const auto [members, is_new] = parsed_objects_.try_emplace(object.data());
    if (is_new) {
      spend_render_budget(object.size());
      for (const auto& [key, value] : json_fields(object, object.size())) members->second[key] = detail::trim(value);
    }
    const auto found = members->second.find(name);
    return found == members->second.end() ? std::string_view{} : found->second;
  }

  /// As Mustache has it: the innermost value that has the name's first part decides.
  std::string_view resolve_name(const std::vector<std::string>& name) const {
    if (name.empty()) return context_stack_.back().value;
    std::string_view value;
    for (auto frame = context_stack_.rbegin(); frame != context_stack_.rend() && value.empty(); ++frame)
      value = member_of(frame->value, name.front());
    for (std::size_t at = 1; at < name.size(); ++at) value = member_of(value, name[at]);
    return value;
  }

  /// Returns the values for which a section is repeated: the elements of an array, none for a missing value, `null`,
  /// `false` or `""`, and otherwise the value itself.
  const SectionItems& section_items_of(std::string_view value) const {
    const auto [found, is_new] = section_items_.try_emplace(value.data());
    SectionItems& items = found->second;
    if (!is_new || value.empty() || value == "null" || value == "false" || value == "\"\"") return items;
    items.values = value.starts_with('[') ? split_array(value, value.size()) : std::vector{value};
    spend_render_budget(value.size() + kRenderBudgetPerStep * items.values.size());
    for (std::string_view& element : items.values) {
      element = detail::trim(element);
      items.list.push_back(true_value_);
    }
    return items;
  }

  std::string escaped_for_body(std::string_view value, const TemplateTag& tag) const {
    if (type_ == BodyType::json && !tag.in_json_string) return std::string{value.empty() ? "null" : value};
    if (value == "null") return {};
    const bool is_string = value.starts_with('"');
    if (type_ == BodyType::json)
      return is_string ? std::string{value.substr(1, value.size() - 2)} : json_escaped(value);
    std::string text = is_string ? json_unquote(value) : std::string{value};
    if (type_ == BodyType::markup) return markup_escaped(text, tag.markup_context);
    if (type_ == BodyType::form) percent_encode(std::exchange(text, {}), PlainCharacters(""), text);
    return text;
  }

  const std::vector<TemplateTag>& tags_;
  BodyType type_;
  std::string event_json_;
  std::vector<ContextFrame> context_stack_;
  const mustache::data true_value_{true};
  // The library's interface is const, though it asks for one value after the other.
  mutable std::uint64_t render_budget_left_;
  mutable std::map<const char*, Members> parsed_objects_;  ///< The key is where their text begins.
  mutable std::map<const char*, SectionItems> section_items_;
  mutable Section next_section_;       ///< The rounds of this section begin next.
  mutable mustache::data last_value_;  ///< The last value that was asked for.
};

}  // namespace

struct BodyTemplate::Compiled {
  BodyType type;
  std::vector<TemplateTag> tags;
  mustache::mustache template_with_tag_indexes;
};

BodyTemplate::BodyTemplate(const std::string& option, const std::string& text, BodyType type) {
  TemplateCompiler reader(option, text, type);
  compiled_ = std::make_unique<Compiled>(
      Compiled{type, std::move(reader.tags), mustache::mustache{reader.template_with_tag_indexes}});
}

BodyTemplate::~BodyTemplate() = default;

/// Returns the event's new payload. A payload is always JSON, so a body of another type is returned as a JSON string.
std::string BodyTemplate::render(const Event& event) {
  EventRenderContext values(compiled_->tags, compiled_->type, event);
  const std::string rendered = compiled_->template_with_tag_indexes.render(values);
  if (rendered.size() > kMaxRenderedBodyBytes) throw InvalidEvent("", "template: the body has more than 4 MiB");
  if (compiled_->type != BodyType::json) {
    if (!utf8_length(rendered)) throw InvalidEvent("", "template: a value holds half of a surrogate pair");
    return json_literal(rendered);
  }
  std::string body;
  std::size_t copied = 0;
  find_trailing_commas(rendered, [&](std::size_t at) {
    body.append(rendered, copied, at - copied);
    copied = at + 1;
  });
  body.append(rendered, copied);
  if (const auto fault = json_fault(body)) throw InvalidEvent("", "template: for this event the body is " + *fault);
  return body;
}

}  // namespace waybill::transports
