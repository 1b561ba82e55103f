// The files that people write, and the words in which they are answered.

#include "support/text.hpp"

#include <fstream>

#include "core/internal/source_notes.hpp"
#include "core/internal/text_file.hpp"
#include "core/internal/wording.hpp"
#include "relay_service/watched_store.hpp"
#include "support/temp_dir.hpp"

namespace waybill::test {
namespace {

using namespace std::string_literals;

class SettingsFile {
 protected:
  void write(const std::string& bytes) const { std::ofstream(path, std::ios::binary) << bytes; }
  /// Returns the end of the message, behind the file's name.
  [[nodiscard]] std::string refusal() const {
    const std::string message = refusal_of([&] { (void)read_setting_lines(path, "--keys"); });
    return message.substr(message.rfind(path) + path.size());
  }

  TempDir folder;
  std::string path{folder.path() / "keys"};
};

}  // namespace

TEST_CASE_METHOD(SettingsFile, "a settings file is read alike in UTF-8, UTF-8 with a BOM and UTF-16") {
  for (const std::string& bytes : {"# keys\n a \n\nb"s, "\xEF\xBB\xBF"s + "a\r\nb\r\n", "\xFF\xFE"s + "a\0\n\0b\0"s}) {
    write(bytes);
    CHECK(read_setting_lines(path, "--keys") == std::vector<std::string>{"a", "b"});
  }
}

TEST_CASE_METHOD(SettingsFile, "a file that is no readable text is refused with the reason") {
  CHECK(refusal() == "': No such file or directory");
  write("# only a comment\n");
  CHECK(refusal() == "' is empty");
  write("a\0\n\0"s);
  CHECK(contains(refusal(), "it holds NUL bytes"));
  write("\xFF\xFE"s + "a\0b"s);
  CHECK(contains(refusal(), "only its beginning is UTF-16LE"));
  std::filesystem::resize_file(path, (16U << 20U) + 1);
  CHECK(refusal() == "': it has more than 16 MiB");
  path = folder.path();
  CHECK(refusal() == "': Is a directory");
}

TEST_CASE("format_age() prints only the two largest units, such as 3d4h") {
  const std::pair<Duration, const char*> ages[] = {
      {999ms, "0s"}, {5s, "5s"}, {12min + 5s, "12m5s"}, {1h + 5s, "1h"}, {76h + 30min + 1s, "3d4h"}};
  for (const auto& [age, text] : ages) CHECK(format_age(age) == text);
}

TEST_CASE("an unknown name gets the closest known name as a suggestion, or else the list of all") {
  CHECK(name_advice("audi", {"billing", "audit"}) == "did you mean 'audit'?");
  CHECK(name_advice("warehouse", {"billing", "audit"}) == "use one of billing, audit");
  CHECK(name_advice("audit", {}) == "none is known here");
}

TEST_CASE("a loss report gives the number of lost messages as far as it is known") {
  CHECK(loss_in_words(1, 0) == "1 message lost");
  CHECK(loss_in_words(10, 1) == "at least 10 messages lost");
  CHECK(loss_in_words(0, 1) == "messages may be lost");
}

}  // namespace waybill::test
