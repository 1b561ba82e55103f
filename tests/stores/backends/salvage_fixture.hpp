#pragma once
// A store that shares its file with an application, and ways to damage it.

#include <set>

#include "backends/sqlite_fixture.hpp"

namespace waybill::test {

/// One page of a file, as SQLite's dbstat describes it.
struct PageUse {
  std::int64_t number{0};
  std::string tree{};  ///< Empty for a page that is free, or a pointer map.
  std::string type{};  ///< `internal`, `leaf` or `overflow`.
  std::int64_t cells{0};
};

class SharedFile : public StoreFile {
 public:
  enum class Layout {
    device,       ///< Waybill creates the file, with pages of 512 bytes.
    standard,     ///< Waybill creates the file.
    application,  ///< The application creates it, without auto-vacuum, and its free pages keep their old rows.
  };

  /// Event number N is "EN" and has the id N. The first tenth is delivered, and half of that is purged. The application
  /// has the tables `calibration`, `setting` and `reading`, which has half as many rows as there are events.
  SharedFile(Layout layout, int events);

  /// Payloads differ, and some need overflow pages.
  [[nodiscard]] static std::string payload_of(std::int64_t id);
  [[nodiscard]] std::vector<PageUse> pages() const;
  /// Returns the middle one of the pages of this tree and type.
  [[nodiscard]] PageUse page_of(std::string_view tree, std::string_view type) const;
  void fill_page(std::int64_t number, const std::string& bytes = {}) const;
  [[nodiscard]] std::set<std::int64_t> ids() const;
  [[nodiscard]] std::string report() const;
  [[nodiscard]] fs::path kept(int number = 1) const { return options.path + ".corrupt-" + std::to_string(number); }
  /// Opens the store as a relay would, and returns the ids that it claims. Requires that their payloads are right.
  std::set<std::int64_t> claim_all() const;

  std::int64_t page_size{0};
};

}  // namespace waybill::test
