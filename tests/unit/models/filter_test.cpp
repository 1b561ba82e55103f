// The index over the subscriptions' filters and the catalog that keeps it, against trying every filter on every event.

#include <algorithm>
#include <map>

#include "core/internal/unreadable_type.hpp"
#include "features/subscriptions/transaction.hpp"
#include "models/trial.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::test {
namespace {

// The same few words serve for all fields, and some join to form others. So a key that leaves out a field, or runs two
// together, soon takes one event for another.
std::string field_word(Dice& dice) { return dice.word({"a", "b", "ab", "aa", "A", "1"}); }
std::string field_glob(Dice& dice) {
  return dice.percent(65) ? field_word(dice) : dice.word({"*", "a*", "*b", "?", "a?", ""});
}

/// An event, with the texts that each member such as `payload.n.x` has. No parser is needed to know them.
struct KnownEvent {
  Event event;
  std::map<std::string, std::vector<std::string>> members;
};

std::string random_json_value(Dice& dice, std::vector<std::string>& texts) {
  const auto scalar = [&] {
    const std::string& text = texts.emplace_back(field_word(dice));
    if (text == "1" && dice.percent(50)) return text;
    return text == "a" && dice.percent(30) ? R"("\u0061")" : '"' + text + '"';
  };
  texts.clear();
  if (dice.percent(70)) return scalar();
  std::string array = "[";
  for (int left = dice.between(0, 3); left > 0; --left) array += scalar() + (left > 1 ? " , " : "");
  return array + "]";
}

/// A key may come twice, and its last value then counts.
std::string random_json_object(Dice& dice, const std::string& path, KnownEvent& known, bool is_outer = true) {
  std::string text = R"({"other":0)";
  for (const std::string key : {"x", "y", "x"})
    if (dice.percent(60)) text += ",\"" + key + "\": " + random_json_value(dice, known.members[path + '.' + key]);
  if (is_outer && dice.percent(60)) text += R"(,"n":)" + random_json_object(dice, path + ".n", known, false);
  return text + "}";
}

KnownEvent random_known_event(Dice& dice) {
  KnownEvent known;
  Event& event = known.event;
  for (std::string* field : {&event.publish_channel, &event.event_type, &event.aggregate_type})
    *field = dice.word({"a", "b", "ab", "aa"});
  if (dice.percent(5)) event.event_type = kUnreadableType;
  if (dice.percent(70)) event.topic = field_word(dice);
  event.event_payload = dice.percent(90) ? random_json_object(dice, "payload", known) : R"(["x","a"])";
  if (dice.percent(70)) event.event_headers = random_json_object(dice, "headers", known);
  return known;
}

SubscriptionFilter random_filter(Dice& dice) {
  SubscriptionFilter filter;
  for (auto* globs : {&filter.channels, &filter.topics, &filter.event_types, &filter.aggregate_types})
    while (dice.percent(30)) globs->push_back(field_glob(dice));
  if (dice.percent(5)) filter.event_types.emplace_back(kUnreadableType);
  while (dice.percent(50)) {
    std::string text = dice.word({"payload", "headers"});
    text += dice.word({".x=", ".y=", ".n.x="});
    filter.members.push_back(MemberMatch::parse(text + field_glob(dice)));
  }
  return filter;
}

bool fits_glob(std::string_view glob, std::string_view text) {
  if (glob.empty()) return text.empty();
  if (glob[0] == '*') return fits_glob(glob.substr(1), text) || (!text.empty() && fits_glob(glob, text.substr(1)));
  return !text.empty() && (glob[0] == '?' || glob[0] == text[0]) && fits_glob(glob.substr(1), text.substr(1));
}

bool plainly_wants(const SubscriptionFilter& filter, KnownEvent& known) {
  const auto fits_any = [](const std::vector<std::string>& globs, const std::vector<std::string>& texts) {
    for (const std::string& glob : globs)
      for (const std::string& text : texts)
        if (fits_glob(glob, text)) return true;
    return globs.empty();
  };
  for (const MemberMatch& member : filter.members) {
    const std::string text = member.to_string();
    if (!fits_any({member.glob}, known.members[text.substr(0, text.find('='))])) return false;
  }
  const Event& event = known.event;
  // The event that stands for an unreadable message goes only to those who ask for it by name.
  const auto& types = filter.event_types;
  if (event.event_type == kUnreadableType && std::find(types.begin(), types.end(), kUnreadableType) == types.end())
    return false;
  return fits_any(filter.channels, {event.publish_channel}) && fits_any(filter.topics, {event.topic.value_or("")}) &&
         fits_any(filter.event_types, {event.event_type}) && fits_any(filter.aggregate_types, {event.aggregate_type});
}

/// Adds, changes or removes a subscription, both in the store and in `wanted`.
void change_a_subscription(Dice& dice, Subscriptions& subscriptions, std::map<std::string, Subscription>& wanted) {
  Subscription one{.name = dice.word({"a", "ab", "b", "c", "D"}), .wants = random_filter(dice), .to = "test:"};
  if (dice.percent(40)) one.order = dice.one_of({Ordering::none, Ordering::aggregate});
  const bool exists = wanted.contains(one.name);
  if (dice.percent(35)) {
    REQUIRE(subscriptions.remove(one.name) == exists);
    wanted.erase(one.name);
  } else if (dice.percent(60)) {
    REQUIRE(subscriptions.add(one) == !exists);
    wanted.emplace(one.name, one);
  } else {
    REQUIRE(subscriptions.change(one.name, [&](Subscription& stored) { stored = one; }) == exists);
    if (exists) wanted[one.name] = one;
  }
}

void require_catalog_of(Dice& dice, subscribed::Catalog& catalog, const std::map<std::string, Subscription>& wanted) {
  REQUIRE(catalog.all().size() == wanted.size());
  bool has_members = false;
  bool has_order = false;
  for (const auto& [name, one] : wanted) {
    const subscribed::SubscriptionDefinition& found = catalog.get(name);
    REQUIRE(found.subscription == one);
    REQUIRE(catalog.find(found.id) == &found);
    has_members = has_members || !one.wants.members.empty();
    has_order = has_order || one.order == Ordering::aggregate;
  }
  REQUIRE(catalog.find("aa") == nullptr);
  REQUIRE(catalog.needs_payloads() == has_members);
  REQUIRE(catalog.has_ordered_subscription() == has_order);
  Ids recipients;
  for (int events = 0; events < 5; ++events) {
    KnownEvent known = random_known_event(dice);
    Ids expected;
    for (const auto& [name, one] : wanted)
      if (plainly_wants(one.wants, known)) expected.push_back(catalog.get(name).id);
    catalog.find_recipients(known.event, recipients);
    REQUIRE(recipients == expected);
  }
}

}  // namespace

TEST_CASE("an event goes to exactly the subscriptions whose filters it meets") {
  for_each_seed(50, [](Dice& dice) {
    subscribed::FilterIndex index;
    for (int rebuilds = 0; rebuilds < 2; ++rebuilds) {
      std::vector<subscribed::SubscriptionDefinition> definitions(dice.below(30));
      for (auto& one : definitions) one.subscription.wants = random_filter(dice);
      index.rebuild(definitions);
      for (int events = 0; events < 120; ++events) {
        KnownEvent known = random_known_event(dice);
        std::vector<std::size_t> expected;
        std::vector<std::size_t> without_index;
        for (std::size_t at = 0; at < definitions.size(); ++at) {
          if (plainly_wants(definitions[at].subscription.wants, known)) expected.push_back(at);
          if (definitions[at].subscription.wants.wants(known.event)) without_index.push_back(at);
        }
        CAPTURE(known.event.event_payload, known.event.event_headers.value_or(""));
        REQUIRE(index.matching(definitions, known.event) == expected);
        REQUIRE(without_index == expected);
      }
    }
  });
}

TEST_CASE("a relay's catalog has the subscriptions as they are now, whatever changed since it last looked") {
  for_each_seed(100, [](Dice& dice) {
    const MemoryStore memory;
    Subscriptions subscriptions(*memory.store);
    std::map<std::string, Subscription> wanted;
    subscribed::Catalog catalog;
    for (int looks = 0; looks < 20; ++looks) {
      // Without any subscription the store forgets its revision, which must not count up to the cached one again.
      if (dice.percent(20))
        for (const auto& [name, one] : std::exchange(wanted, {})) REQUIRE(subscriptions.remove(name));
      for (int changes = dice.between(0, 4); changes > 0; --changes) change_a_subscription(dice, subscriptions, wanted);
      REQUIRE(subscribed::read_catalog(*memory.store, catalog) == !wanted.empty());
      if (!wanted.empty()) require_catalog_of(dice, catalog, wanted);
    }
  });
}

}  // namespace waybill::test
