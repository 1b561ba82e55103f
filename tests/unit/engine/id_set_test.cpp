// The memory store's containers, held against those of the standard library.

#include "../../../backends/src/memory/id_set.hpp"

#include <limits>
#include <set>
#include <vector>

#include "support/property.hpp"

namespace waybill::test {
namespace {

/// The ids lie in a few blocks, so that they meet, and at the ends of the range.
std::int64_t some_id() {
  const auto near = *rc::gen::element<std::int64_t>(-100, 0, 1000, std::numeric_limits<std::int64_t>::max() - 130);
  return near + *rc::gen::resize(100, rc::gen::inRange<std::int64_t>(0, 131));
}

template <class Set, class Iterator>
auto key_at(const Set& set, Iterator at) {
  return at == set.end() ? std::nullopt : std::optional(*at);
}

template <class Key, class Choose>
void compare_with_std_set(Choose choose) {
  id_blocks::Set<Key> set;
  std::set<Key> model;
  for (int steps = *rc::gen::inRange(0, 400); steps > 0; --steps) {
    const Key key = choose();
    if (*rc::gen::inRange(0, 3) > 0) {
      RC_ASSERT(set.insert(key) == model.insert(key).second);
    } else {
      const Key gone = key_at(model, model.lower_bound(key)).value_or(key);
      set.erase(gone);
      model.erase(gone);
    }
    const Key asked = choose();
    RC_ASSERT(set.size() == model.size());
    RC_ASSERT(set.contains(asked) == model.contains(asked));
    RC_ASSERT((key_at(set, set.lower_bound(asked)) == key_at(model, model.lower_bound(asked))));
    RC_ASSERT((key_at(set, set.upper_bound(asked)) == key_at(model, model.upper_bound(asked))));
  }
  RC_ASSERT(std::equal(set.begin(), set.end(), model.begin(), model.end()));
  RC_ASSERT(std::equal(set.rbegin(), set.rend(), model.rbegin(), model.rend()));
}

}  // namespace

TEST_CASE("the memory store's id set behaves like std::set under random operations") {
  check_property("ids", [] { compare_with_std_set<std::int64_t>(some_id); });
  check_property("ids by time", [] {
    compare_with_std_set<id_blocks::TimedId>([] {
      return id_blocks::TimedId{Timestamp{Duration{*rc::gen::element(-1, 0, 1)}}, some_id()};
    });
  });
}

TEST_CASE("IdMap keeps each value at a stable address until it is removed") {
  check_property("as a std::map of addresses", [] {
    IdMap<int> map;
    std::map<std::int64_t, const int*> model;
    for (int steps = *rc::gen::inRange(0, 400); steps > 0; --steps) {
      const std::int64_t id = some_id();
      if (const auto known = model.find(id); known == model.end()) {
        RC_ASSERT(map.find(id) == nullptr);
        model[id] = &map.insert(id, std::make_unique<int>());
      } else {
        RC_ASSERT(map.take(id).get() == known->second);
        model.erase(known);
      }
    }
    RC_ASSERT(map.ids().size() == model.size());
    for (const std::int64_t id : map.ids()) RC_ASSERT(&map.at(id) == model.at(id));
  });
}

}  // namespace waybill::test
