#!/usr/bin/env python3
"""Each rule finds what it is there to find, and lets good code be."""

import unittest

from tests.project.tidy import rules
from tests.project.tidy.rules import Source


def found(check, *sources):
    return [(finding.path, finding.line) for finding in check(list(sources))]


class IncludeRules(unittest.TestCase):
    private = Source("backends/src/sqlite/connection.hpp", "#pragma once\n")

    def check(self, path, text, expected_lines):
        source = Source(path, text)
        lines = [line for where, line in found(rules.check_includes, source, self.private) if where == path]
        self.assertEqual(lines, expected_lines)

    def test_core_knows_no_other_module(self):
        self.check("core/src/relay.cpp", '#include "waybill/relay.hpp"\n#include "waybill/backends/memory.hpp"\n', [2])
        self.check("core/src/relay.cpp", '#include "waybill/transports/stdout.hpp"\n', [1])
        self.check("core/src/relay.cpp", '#include "waybill_sql_sqlite.hpp"\n', [1])

    def test_backends_and_transports_never_meet(self):
        self.check("backends/src/a.cpp", '#include "waybill/transports/stdout.hpp"\n', [1])
        self.check("transports/src/a.cpp", '#include "waybill/backends/memory.hpp"\n', [1])
        self.check("backends/src/a.cpp", '#include "waybill/backends/memory.hpp"\n#include "waybill/url.hpp"\n', [])

    def test_public_headers_name_no_third_party(self):
        self.check("core/include/waybill/codec.hpp", "#include <string>\n#include <nlohmann/json.hpp>\n", [2])
        self.check("backends/include/waybill/backends/sqlite.hpp", '#include "sqlite3.h"\n', [1])
        self.check("core/src/codec.cpp", "#include <nlohmann/json.hpp>\n", [])
        self.check("backends/include/waybill/backends/mysql.hpp", "#include <mysql.h>\n", [1])
        self.check("backends/include/waybill/backends/mysql_outbox.hpp", "#include <mysql.h>\n", [])

    def test_src_is_private_to_its_module(self):
        self.check("tools/waybill/main.cpp", '#include "sqlite/connection.hpp"\n', [1])
        self.check("tests/stores/backends/a.cpp", '#include "../../../backends/src/sqlite/connection.hpp"\n', [1])
        self.check("transports/src/a.cpp", '#include <connection.hpp>\n', [1])
        self.check("backends/src/a.cpp", '#include "sqlite/connection.hpp"\n', [])

    def test_fuzz_may_include_the_parsers_of_what_comes_over_a_network(self):
        parser = Source("transports/src/zmq/wire.hpp", "#pragma once\n")
        text = '#include "zmq/wire.hpp"\n#include "sqlite/connection.hpp"\n'
        for path, lines in (("fuzz/zmq.cpp", [2]), ("tests/unit/transports/zmq.cpp", [1, 2])):
            findings = found(rules.check_includes, Source(path, text), parser, self.private)
            self.assertEqual([line for where, line in findings if where == path], lines)

    def test_a_header_of_the_same_name_in_ones_own_folder_is_fine(self):
        own = Source("tests/support/connection.hpp", "#pragma once\n")
        user = Source("tests/command/cli/a.cpp", '#include "support/connection.hpp"\n#include "connection.hpp"\n')
        self.assertEqual(found(rules.check_includes, user, own, self.private), [])


class SizeRules(unittest.TestCase):
    def test_long_lines(self):
        self.assertEqual(found(rules.check_size, Source("core/src/a.cpp", "\n" + "é" * 121)), [("core/src/a.cpp", 2)])
        self.assertEqual(found(rules.check_size, Source("core/src/a.cpp", "é" * 120)), [])

    def test_long_functions(self):
        def function(lines):
            return "int f(int a,\n      int b) {\n" + "  g();\n" * (lines - 3) + "}\n"

        path = "core/src/a.cpp"
        short = "namespace a {\nint x{1};\n" + function(60) + "}\n"
        long = "// a note\n\nnamespace a {\n" + short + function(61) + "}\n"
        self.assertEqual(found(rules.check_functions, Source(path, short)), [])
        self.assertEqual(found(rules.check_functions, Source(path, long)), [(path, 67)])
        method = "class C {\n public:\n  void m() const {\n" + "if (a) { b(); }\n" * 59 + "  }\n};\n"
        self.assertEqual(found(rules.check_functions, Source(path, method)), [(path, 3)])
        table = "constexpr T kRows[]{\n" + "  {f(1), 2},\n" * 90 + "};\n"
        self.assertEqual(found(rules.check_functions, Source(path, table)), [])


class LanguageRules(unittest.TestCase):
    def check(self, text, expected_lines, path="core/src/lifecycle.cpp", check=rules.check_language):
        self.assertEqual([line for _, line in found(check, Source(path, text))], expected_lines)

    def test_what_one_compiler_lacks(self):
        self.check("auto a = std::format(x);\n#include <expected>\nstd::views::all(v);\n", [1, 3, 2])
        self.check('// no std::format here\nauto a = "std::format"; auto formatted = std::formatted;\n', [])

    def test_time_and_chance_come_in_as_arguments(self):
        def check(text, lines, path="core/src/relay.cpp"):
            self.check(text, lines, path, rules.check_ambient)

        check("x = std::chrono::system_clock::now();\n", [1])
        check("\nstd::this_thread::sleep_for(a);\nstd::random_device device;\ngetenv(name);\n", [2, 3, 4])
        check("std::thread worker(f);\n", [1])
        check("auto now = repository.now();  // not system_clock::now()\n", [])
        check("x = std::chrono::system_clock::now();\n", [], "core/src/time.cpp")
        check("x = std::chrono::system_clock::now();\n", [], "backends/src/a.cpp")

    def test_threads_start_in_one_place(self):
        starts = "x = std::thread([] {});\nstd::jthread a{[] {}};\nstd::async(f);\n"
        self.check(starts, [1, 2, 3], "backends/src/a.cpp", rules.check_threads)
        self.check(starts, [], "tests/a.cpp", rules.check_threads)
        self.check("std::thread a = detail::start_thread([] {});\n", [], "backends/src/a.cpp", rules.check_threads)


class TestNameRules(unittest.TestCase):
    def test_names_that_ctest_would_tear_apart(self):
        def check(text, lines):
            self.assertEqual([line for _, line in found(rules.check_test_names, Source("tests/a.cpp", text))], lines)

        check('TEST_CASE("a; b") {}\nTEST_CASE_METHOD(Fixture, "in [0, 1)", "[tag]") {}\nTEST_CASE("--all") {}\n',
              [1, 2, 3])
        check('TEST_CASE("a, b: c\'s") {}\nTEST_CASE_METHOD(Fixture, "one", "[tag]") {}\n', [])


class MarkupRules(unittest.TestCase):
    def test_a_page_reads_no_text_as_html(self):
        def check(path, lines):
            text = "a.innerHTML = b;\na.append(b);\na.insertAdjacentHTML(c, b);\n"
            self.assertEqual([line for _, line in found(rules.check_markup, Source(path, text))], lines)

        check("tools/waybill/dashboard/a.js", [1, 3])
        check("tests/command/dashboard/a.mjs", [1, 3])
        check("tools/a.py", [])


class AdoptedRules(unittest.TestCase):
    def test_only_a_tables_own_files_know_whether_it_is_adopted(self):
        text = '#include "features/adopted/a.hpp"\nif (adopted_) f();\ng("adopted");  // adopted\nAdoptedStore a;\n'
        for path, lines in (("mysql/mysql_claim.cpp", [1, 2, 4]), ("mysql/mysql_table.cpp", []),
                            ("features/adopted/adopted_table.cpp", [])):
            findings = found(rules.check_adopted, Source(f"backends/src/{path}", text))
            self.assertEqual([line for _, line in findings], lines)


class DialectRules(unittest.TestCase):
    def test_shared_code_does_not_ask_which_database_it_is_on(self):
        text = ('#include "mysql/mysql_api.hpp"\nif (kind == Kind::sqlite) f();\nif (driver.dialect == other) f();\n'
                'PQclear(result);\nif (dialect.traits().now == "?1") f();\n'
                'if (dialect.traits().unsigned_ids) f("MySQL");  // SQLite has none.\n')
        for path, lines in (("common/a.cpp", [1, 2, 3, 4, 5]), ("sql/remote/a.hpp", [1, 2, 3, 4, 5]),
                            ("mysql/a.cpp", [])):
            findings = found(rules.check_dialects, Source(f"backends/src/{path}", text))
            self.assertEqual([line for _, line in findings], lines)


class TextRemoval(unittest.TestCase):
    def test_literals_and_comments_go_but_lines_stay(self):
        code = 'a = "x // y"; // z\nb = R"sql(one\n"two")sql";\n/* c\nd */ e = 1\'000\'000; f = \'"\';\n'
        left = rules.without_text(code)
        self.assertEqual(left.count("\n"), code.count("\n"))
        for gone in ("x", "y", "z", "one", "two", "c\n", "d "):
            self.assertNotIn(gone, left)
        self.assertIn("1'000'000", left)


class CentreRules(unittest.TestCase):
    def check_layers(self, path, names, lines):
        others = [Source(one, "") for one in (
            "core/src/engine/codec/json.hpp", "core/src/service/plan.hpp", "core/src/engine/runner/relay_runner.cpp",
            "core/include/waybill/relay_runner.hpp", "core/src/features/health/verdict.cpp",
            "core/include/waybill/verdict.hpp", "core/include/waybill/admin.hpp", "backends/src/sqlite/file.hpp",
            "backends/src/features/log/reader.hpp", "transports/src/features/shaping/shaping.hpp")]
        source = Source(path, "".join(f'#include "{name}"\n' for name in names))
        self.assertEqual([line for _, line in found(rules.check_layers, source, *others)], lines, path)

    def test_a_folder_of_the_core_knows_none_above_it(self):
        names = ("engine/codec/json.hpp", "service/plan.hpp", "waybill/relay_runner.hpp")
        for folder, lines in (("engine/relay", [2, 3]), ("engine/runner", [2]), ("features/health", [2]),
                              ("service", []), ("misc", [1]), ("engine/misc", [1])):
            self.check_layers(f"core/src/{folder}/a.cpp", names, lines)

    def test_the_engine_reaches_no_feature_through_a_public_header(self):
        names = ("waybill/verdict.hpp", "waybill/admin.hpp")
        for path, lines in (("core/src/engine/runner/a.cpp", [1, 2]), ("core/internal/a.hpp", [1, 2]),
                            ("backends/src/sql/a.cpp", [1, 2]), ("core/src/features/admin/a.cpp", []),
                            ("backends/src/repository/a.cpp", [])):
            self.check_layers(path, names, lines)

    def test_shared_code_knows_no_feature_and_no_store(self):
        for folder, lines in (("sql/remote", [1, 2]), ("common", [1, 2]), ("repository", []), ("features/setup", [])):
            self.check_layers(f"backends/src/{folder}/a.cpp", ("sqlite/file.hpp", "features/log/reader.hpp"), lines)
        for path, lines in (("transports/src/http/a.cpp", [1]), ("transports/src/a.cpp", [])):
            self.check_layers(path, ("features/shaping/shaping.hpp",), lines)

    def test_only_applications_include_the_header_that_includes_all(self):
        for path, lines in (("backends/src/a.cpp", [1]), ("tests/project/consumer/a.cpp", [])):
            findings = found(rules.check_includes, Source(path, '#include "waybill/waybill.hpp"\n'))
            self.assertEqual([line for _, line in findings], lines)

    def test_the_repository_gets_no_further_method(self):
        text = "virtual ~I() = default;\n" + "virtual void f();\n" * rules.REPOSITORY_METHODS
        self.assertEqual(found(rules.check_repository, Source(rules.REPOSITORY, text)), [])
        self.assertTrue(found(rules.check_repository, Source(rules.REPOSITORY, text + "virtual void g();\n")))


class FolderRules(unittest.TestCase):
    def test_each_folder_has_its_readme_and_no_other_folder_is_there(self):
        every = set(rules.FOLDERS)
        self.assertEqual(list(rules.check_folders(every, every)), [])
        paths = [finding.path for finding in rules.check_folders(every | {"misc"}, every - {"sql"})]
        self.assertEqual(paths, ["misc", "sql"])


if __name__ == "__main__":
    unittest.main()
