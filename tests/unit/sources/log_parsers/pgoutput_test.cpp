// What PostgreSQL's plugin pgoutput sends of a table and its new rows.

#include "features/log/postgres/pgoutput.hpp"

#include "log_bytes.hpp"

namespace waybill::test::formats {

TEST_CASE("pgoutput: a relation has its schema, its name and its columns with their types") {
  const auto column = [](const std::string& name, std::uint64_t type) {
    return hex("01") + name + '\0' + big(type, 4) + hex("ffffffff");
  };
  const std::string message =
      big(0x80000001, 4) + "shop" + '\0' + "Out Box" + '\0' + "d" + big(2, 2) + column("id", 20) + column("b", 70000);
  logs::ByteReader whole(message);
  CHECK(postgres::read_relation(whole) == postgres::Relation{0x80000001, "shop.Out Box", {{"id", 20}, {"b", 70000}}});
  CHECK(whole.empty());
  for (std::size_t size = 0; size < message.size(); ++size) {
    logs::ByteReader cut(std::string_view(message).substr(0, size));
    CHECK_THAT(refusal([&] { (void)postgres::read_relation(cut); }), Contains("too early"));
  }
}

TEST_CASE("pgoutput: an inserted row distinguishes NULL from empty text, and refuses other kinds of value") {
  std::vector<std::optional<std::string_view>> values{"of the row before"};
  const auto read = [&](const std::string& message) {
    logs::ByteReader bytes(message);
    return refusal([&] { postgres::read_new_tuple(bytes, values); });
  };
  const std::string text(70'000, 'x');
  const std::string message = "N" + big(3, 2) + "t" + big(text.size(), 4) + text + "nt" + big(0, 4);
  REQUIRE(read(message) == "accepted");
  REQUIRE(values.size() == 3);
  CHECK(values[0].value() == text);
  CHECK_FALSE(values[1].has_value());
  CHECK(values[2].value().empty());
  CHECK_THAT(read("K" + big(0, 2)), Contains("no new row"));
  CHECK_THAT(read("N" + big(1, 2) + "u"), Contains("neither NULL nor text"));
  CHECK_THAT(read("N" + big(1, 2) + "t" + big(2, 4) + "x"), Contains("too early"));
}

TEST_CASE("pgoutput: a value is shown as its cast to text, and a bytea as its bytes") {
  const auto plain = [](const char* sent, const char* type) {
    std::string room;
    return std::string(postgres::value_as_select_text(sent, type, room));
  };
  CHECK(plain("t", "bool") == "true");
  CHECK(plain("f", "bool") == "false");
  CHECK(plain(" a b  ", "bpchar") == " a b");
  CHECK(plain("  ", "bpchar").empty());
  CHECK(plain("\\x41 ", "text") == "\\x41 ");
  CHECK(plain("\\x00fF", "bytea") == hex("00ff"));
  CHECK(plain("\\x", "bytea").empty());
  for (const char* wrong : {"4142", "\\x4", "\\x4g"})
    CHECK_THAT(refusal([&] { plain(wrong, "bytea"); }), Contains("hexadecimal"));
}

}  // namespace waybill::test::formats
