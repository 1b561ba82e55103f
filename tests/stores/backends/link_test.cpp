// A store whose file is a symbolic link.

#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

/// Two links, one of them relative, lead to a file that is not there yet.
struct Linked {
  Linked() {
    fs::create_symlink(real.path(), link.folder() / "between");
    fs::create_symlink("between", link.path());
  }
  [[nodiscard]] bool has_only_links() const {
    for (const auto& entry : fs::directory_iterator(link.folder()))
      if (!entry.is_symlink()) return false;
    return fs::is_symlink(link.path());
  }
  StoreFile real;
  StoreFile link;
};

TEST_CASE_METHOD(Linked, "max_bytes bounds the WAL of a file behind a link") {
  link.options.max_bytes = 1U << 20;
  link.options.busy_timeout = 0ms;
  const auto store = link.create();
  SQLite::Database reader = real.other_program();
  reader.exec("BEGIN; SELECT count(*) FROM biz_outbox_event");
  const auto fill = [&] {
    for (int i = 0; i < 200; ++i) append(*store, make_event("E" + std::to_string(i)));
  };
  CHECK(code_of(fill) == ErrorCode::full);
  CHECK(real.bytes_on_disk() <= link.options.max_bytes);
  CHECK(fs::exists(real.mark()));
  CHECK(has_only_links());
}

TEST_CASE_METHOD(Linked, "quarantining a damaged store behind a symlink moves the target and keeps the symlink") {
  append_many(*link.create(), "E", 200);
  damage_rows(real.path());
  link.options.quarantine = true;
  const auto store = link.open();
  require_works(*store, "fresh");
  CHECK(fs::exists(real.path().string() + ".corrupt-1"));
  CHECK(has_only_links());
  CHECK(store->diagnose().back().name == "quarantine");
}

}  // namespace
}  // namespace waybill::test
