#!/usr/bin/env python3
"""mistakes_test.py COMPILER: a usual mistake in a program gives one warning or one error, which names the cause.

Waybill's headers are system headers here, as they are once installed. Clang 14 is tried too where it is installed.
"""

import shutil
import subprocess
import sys
import unittest

from tests import ROOT

FOLDERS = sorted(ROOT.glob("*/include"))
COMPILERS = {sys.argv[1], shutil.which("clang++-14") or sys.argv[1]}
HEAD = """#include <waybill/transports/handler_relay.hpp>
#include <waybill/typed.hpp>
namespace shop {
struct Paid { int cents; };
WAYBILL_EVENT(Paid, "PAID", cents)
"""
SOUND = """struct Empty {};
struct Child : Paid { std::optional<int> a; std::vector<int> b; nlohmann::json c; std::array<int, 3> d; int e; };
WAYBILL_FIELDS(Child, cents, a, b, c, WAYBILL_DEFAULTED(d), WAYBILL_OMITTED(e))
struct Tagged : Empty { int a; };
WAYBILL_FIELDS(shop::Tagged, a)
struct Made { explicit Made(int); int a; int b; };
WAYBILL_FIELDS(Made, a)
void use(waybill::HandlerRelay& relay, waybill::HandlerMap& map) {
  relay.on([](const Paid&) {}).on<Paid>([](auto) {}).on("A", [](const auto&) {}).on(map);
  map.add([](Paid, const waybill::Event&) {});
}
"""
WARNED = """struct Part { std::optional<int> a; std::vector<int> b; nlohmann::json c; std::string d; };
WAYBILL_FIELDS(Part, a, b, c)
struct Whole : Paid { int a; };
WAYBILL_EVENT(Whole, "WHOLE", a)
void use(waybill::HandlerRelay& relay, waybill::HandlerMap& map) {
  relay.on([](const Paid&) { return false; });
  relay.on<Paid>([](const auto&, const auto&) { return 1; });
  relay.on("A", [](const waybill::Event&) { return false; });
  map.add<Paid>([](const Paid&) { return false; });
  map.add("A", [](const auto&) { return false; });
}
"""
UNSUPPORTED = """struct Odd {};
struct Holder { std::vector<Odd> odd; };
WAYBILL_EVENT(Holder, "HOLDER", odd)
"""


class Mistakes(unittest.TestCase):
    def messages(self, code: str, *flags: str) -> list[list[str]]:
        """Returns each compiler's warnings and errors."""
        options = ["-std=c++20", "-Wall", "-Wextra", "-Wpedantic", "-fsyntax-only", *flags,
                   *(f"-isystem{folder}" for folder in FOLDERS), "-x", "c++", "-"]
        outputs = [subprocess.run([compiler, *options], input=HEAD + code + "}", capture_output=True, text=True,
                                  check=False).stderr for compiler in COMPILERS]
        return [[line for line in output.splitlines() if "error: " in line or "warning: " in line]
                for output in outputs]

    def expect_one_error(self, cause: str, code: str, *flags: str) -> None:
        for lines in self.messages(code, *flags):
            self.assertEqual([("error: " in line, cause in line) for line in lines], [(True, True)], lines)

    def test_correct_code_gives_no_compiler_warning(self) -> None:
        self.assertEqual(self.messages(SOUND), [[]] * len(COMPILERS))

    def test_an_omitted_member_and_an_ignored_result_give_warnings(self) -> None:
        for lines in self.messages(WARNED):
            places = {line.split(": ")[0]: line for line in lines}  # Clang warns twice of a template.
            causes = [("warning: " in line, "is not listed" in line, "result is ignored" in line)
                      for line in places.values()]
            self.assertEqual(causes, [(True, True, False)] * 2 + [(True, False, True)] * 5, lines)

    def test_an_unsupported_field_gives_one_error(self) -> None:
        self.expect_one_error("to_json()", UNSUPPORTED + 'auto event = waybill::new_event({"A", "1"}, Holder{});')
        self.expect_one_error("from_json()", UNSUPPORTED + 'auto holder = waybill::parse_payload<Holder>("{}");')

    def test_a_build_without_rtti_is_refused(self) -> None:
        self.expect_one_error("needs RTTI", "", "-fno-rtti")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
