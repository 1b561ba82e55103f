"""The house rules that a program can check, each as a function from files to findings (path, line, message)."""

import functools
import posixpath
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

MODULES = ("core", "backends", "transports")
FOLDERS = MODULES + ("sql", "tests", "fuzz", "tools")
CPP = (".hpp", ".cpp")
SCRIPTS = (".js", ".mjs")
CODE = CPP + SCRIPTS + (".py", ".cmake", ".sh", ".sql", ".css", ".html", ".java", ".go", ".ts")

MAX_LINE = 120
MAX_FUNCTION = 60

# Beside core's own headers, which all may include.
MAY_KNOW = {
    "core": (),
    "backends": ("waybill/backends/", "waybill_sql_"),
    "transports": ("waybill/transports/",),
}
# What comes over a network is parsed behind these private headers: fuzz/ and the parsers' own tests may include them,
# and no others.
TESTS_OF_PARSERS = ("fuzz/", "tests/unit/sources/log_parsers/")
FUZZED = ("transports/src/http/http_outcome.hpp", "transports/src/zmq/live_stream.hpp", "transports/src/zmq/wire.hpp",
          "transports/src/brokers/rocketmq/rocketmq_wire.hpp", "transports/src/http/answer_text.hpp",
          "backends/src/features/log/mysql/binlog_parser.hpp",
          "backends/src/features/log/postgres/pgoutput.hpp", "backends/src/features/log/log_position.hpp",
          "backends/src/features/log/log_times.hpp")
# Values without a clock, which only a test of their own can run in simulated time, or without a server.
TESTED_DIRECTLY = {"tests/stores/backends/sharing_test.cpp": "backends/src/sqlite/sqlite_pace.hpp",
                   "tests/stores/backends/cursor_test.cpp": "backends/src/sql/claim/new_event_cursor.hpp",
                   "tests/stores/backends/time_zone_test.cpp": "backends/src/sql/times/time_zone.hpp",
                   "tests/unit/relay_service/attribution_test.cpp": "core/src/features/reconcile/attribution.hpp",
                   "tests/unit/transports/broker_place_test.cpp": "transports/src/brokers/partition_position.hpp",
                   "tests/unit/transports/broker_socket_test.cpp": "transports/src/brokers/curl_socket.hpp",
                   "tests/unit/transports/mqtt_numbering_test.cpp": "transports/src/brokers/mqtt/mqtt_numbering.hpp",
                   "tests/unit/transports/redis_replication_test.cpp": "transports/src/brokers/redis/replication.hpp",
                   "tests/unit/transports/zmq_messages_test.cpp": "transports/src/zmq/",
                   "tests/unit/transports/zmq_sockets_test.cpp": "transports/src/zmq/",
                   "tests/unit/transports/broker_answers_test.cpp": "transports/src/brokers/client_support.hpp",
                   "tests/unit/sources/log_positions_test.cpp": "transports/src/features/log/log_positions.hpp",
                   "tests/unit/sources/log_test.cpp": "transports/src/features/log/buffered_events.hpp",
                   "tests/unit/sources/reader_lease_test.cpp": "transports/src/features/log/reader_lease.hpp",
                   "tests/unit/sources/delivered_rows_test.cpp": "transports/src/features/log/delivered_rows.hpp",
                   "tests/unit/sources/log_parsers/binlog_history_test.cpp":
                       "backends/src/features/log/mysql/binlog_history.hpp",
                   "tests/unit/sources/log_parsers/wal_history_test.cpp":
                       "backends/src/features/log/postgres/wal_history.hpp",
                   "tests/trials/simulation/http_client.cpp": "transports/src/http/http_client.hpp",
                   "tests/unit/engine/flow_control_fixture.hpp": "core/src/engine/flow/flow_control.hpp",
                   "tests/unit/engine/gate_driver.hpp": "core/src/engine/flow/",
                   "tests/unit/engine/age_limit_test.cpp": "core/src/engine/relay/age_limit.hpp",
                   "tests/unit/engine/destination_flow_test.cpp": "core/src/engine/flow/outage_note.hpp",
                   "tests/unit/engine/failure_run_test.cpp": "core/src/engine/flow/outage_note.hpp",
                   "tests/unit/engine/window_parts_test.cpp": "core/src/engine/relay/window.hpp",
                   "tests/unit/engine/id_set_test.cpp": "backends/src/memory/id_set.hpp",
                   "tests/unit/engine/wake_ups_test.cpp": "core/src/engine/runner/wake_ups.hpp",
                   "tests/unit/models/claim_cache_test.cpp": "core/src/features/subscriptions/queue.hpp",
                   "tests/unit/models/delivery_record_test.cpp": "core/src/engine/write_once/delivery_record.hpp",
                   "tests/unit/models/filter_test.cpp": "core/src/features/subscriptions/transaction.hpp",
                   "tests/unit/models/history_test.cpp": "core/src/features/subscriptions/history.hpp",
                   "tests/unit/models/inspection_test.cpp": "core/src/features/subscriptions/inspection.hpp",
                   "tests/unit/models/late_commit_test.cpp": "core/src/features/subscriptions/scans.hpp",
                   "tests/unit/models/new_event_queue_test.cpp": "core/src/engine/write_once/new_event_queue.hpp",
                   "tests/unit/models/record_test.cpp": "core/src/features/subscriptions/fan_out_record.hpp",
                   "tests/unit/models/scan_test.cpp": "core/src/features/subscriptions/pacing.hpp"}
MODULE_PREFIXES = ("waybill/backends/", "waybill/transports/", "waybill_sql_")
# The one header for applications. It includes all modules, so no module may include it.
UMBRELLA = "waybill/waybill.hpp"
# The folders of each module's src/, from the bottom. One may include those of its own layer and of those below. The
# empty name stands for the sources at the top, which wire the module.
LAYERS = {
    "core": (("base",), ("engine/event", "engine/codec"), ("engine/store", "engine/rules"), ("engine/flow",),
             ("engine/relay",), ("engine/write_once",), ("engine/control",), ("engine/runner",), ("features",),
             ("service",)),
    "backends": (("common", "sql"), ("memory", "sqlite", "mysql", "postgres", "features", "repository", "")),
    "transports": (("common", "http", "zmq", "local", "brokers", "sources"), ("features", "")),
}
# A header outside src/ belongs to the folder with the source of its name. These of core's features have no such source.
FEATURE_HEADERS = ("admin", "backlog_age", "owed_events", "subscription_commands", "subscription_secrets")
# Stores and transports register themselves through it.
COMPONENTS = "components.hpp"
# Users implement and wrap this interface. A new ability of stores goes into StoreServices.
REPOSITORY, REPOSITORY_METHODS = "core/include/waybill/event_repository.hpp", 22

# C++20's headers and those of C in C++: all that a public header may name in angle brackets.
STANDARD = set("""
algorithm any array atomic barrier bit bitset charconv chrono codecvt compare complex concepts condition_variable
coroutine deque exception execution filesystem forward_list fstream functional future initializer_list iomanip ios
iosfwd iostream istream iterator latch limits list locale map memory memory_resource mutex new numbers numeric optional
ostream queue random ranges ratio regex scoped_allocator semaphore set shared_mutex span sstream stack stdexcept
stop_token streambuf string string_view syncstream system_error thread tuple type_traits typeindex typeinfo
unordered_map unordered_set utility valarray variant vector version
cassert cctype cerrno cfenv cfloat cinttypes climits clocale cmath csetjmp csignal cstdarg cstddef cstdint cstdio
cstdlib cstring ctime cuchar cwchar cwctype
""".split())

# g++ 12 and clang 14 do not both take these.
TOO_NEW = ("std::format", "std::expected", "std::views", "std::ranges::views", "source_location")
TOO_NEW_HEADERS = ("format", "expected", "source_location")

# The domain and Relay get time, chance and settings as arguments. These files exist to supply them.
SUPPLIERS = ("time.cpp", "appender.cpp", "appender.hpp", "owner.cpp", "running.hpp", "event_no.cpp",
             "internal/threads.hpp", "periodic_task.hpp", "periodic_task.cpp", "store/default_services.cpp",
             "admin/late_cancel_detector.cpp", "admin/route_commands.cpp", "reconcile/purge_aggregate.cpp",
             "retention/background_maintenance.cpp", "subscriptions/subscription_service.cpp")
SUPPLIER_FOLDERS = ("core/src/base/process/", "core/src/engine/control/", "core/src/engine/runner/",
                    "core/src/service/")
AMBIENT = re.compile(
    r"\b(system_clock|steady_clock|high_resolution_clock)::now\b|\bsleep_(for|until)\b|\b(u|nano)?sleep\s*\("
    r"|\brandom_device\b|\b(secure_)?getenv\b|\bstd::j?thread\b|\bstd::async\b|\bgettimeofday\b|\bclock_gettime\b"
    r"|\bstart_(thread|async)\b|\bs?rand\s*\(|\bSystemClock\s*[({]")


@dataclass(frozen=True, order=True)
class Finding:
    path: str
    line: int
    message: str

    def __str__(self):
        return f"{self.path}:{self.line}: {self.message}"


@dataclass(frozen=True)
class Source:
    """A file of the tree: `path` relative to the root with forward slashes."""

    path: str
    text: str

    @property
    def module(self):
        return self.path.split("/", 1)[0]

    @property
    def is_cpp(self):
        return self.path.endswith(CPP)

    @property
    def is_public_header(self):
        return self.path.endswith(".hpp") and self.path.startswith(tuple(f"{m}/include/" for m in MODULES))


_LITERALS = re.compile(
    r'R"(?P<tag>[^\s()\\]{0,16})\(.*?\)(?P=tag)"|"(?:\\.|[^"\\\n])*"|(?<![0-9a-fA-F])\'(?:\\.|[^\'\\\n])*\''
    r"|//[^\n]*|/\*.*?\*/", re.S)


@functools.cache  # Most rules ask for it.
def without_text(code):
    """The code with comments and literals blanked out; line numbers stay."""

    def blank(match):
        text = match.group(0)
        newlines = "\n" * text.count("\n")
        return newlines if text.startswith("/") else '""' + newlines

    return _LITERALS.sub(blank, code)


def with_text_masked(code):
    """The code with blanks for comments and underscores for literals; every character keeps its place."""
    return _LITERALS.sub(lambda match: (" " if match[0].startswith("/") else "_") * len(match[0]), code)


_INCLUDE = re.compile(r'^\s*#\s*include\s*["<]([^">]+)[">]', re.M)


def includes(source):
    """(line, name) of each include."""
    for match in _INCLUDE.finditer(source.text):
        yield source.text.count("\n", 0, match.start(1)) + 1, match.group(1)


def check_includes(sources):
    """Who may know whom: core knows nobody, backends and transports never meet, `src/` is private to its module."""
    paths = defaultdict(list)
    for source in sources:
        paths[posixpath.basename(source.path)].append(source.path)
    for source in sources:
        if source.is_cpp:
            for line, name in includes(source):
                message = _forbidden_include(source, name, paths[posixpath.basename(name)])
                if message:
                    yield Finding(source.path, line, message)


_MAY_ALSO_INCLUDE = {
    "backends/include/waybill/backends/mysql_outbox.hpp": ("mysql.h",),  # Its interface takes the caller's connection.
    "core/include/waybill/detail/typed_fields.hpp": ("nlohmann/json.hpp",),  # Only the optional typed.hpp includes it.
    "core/include/waybill/detail/cxx20.hpp": ("Waybill needs C++20: compile with -std=c++20",  # messages, not files
                                              "Waybill needs RTTI: compile the files that include it with -frtti"),
}


def _forbidden_include(source, name, paths):
    owner = _owner_of_private(source, name, paths)
    if owner:
        return f"{name} is private to {owner}/src"
    if source.module in MODULES and source.path != f"core/include/{UMBRELLA}":
        if name == UMBRELLA:
            return f"{name} is for applications; include the headers that are needed"
        for prefix in MODULE_PREFIXES:
            if name.startswith(prefix) and prefix not in MAY_KNOW[source.module]:
                return f"{source.module} may not know {name}"
    if source.is_public_header and not name.startswith("waybill/") and name not in STANDARD \
            and name not in _MAY_ALSO_INCLUDE.get(source.path, ()):
        return f"a public header may include waybill's public headers and the standard library only, not {name}"
    return None


def _owner_of_private(source, name, paths):
    """The other module whose src/ `name` comes from, if any."""
    from_here = posixpath.normpath(posixpath.join(posixpath.dirname(source.path), name))
    if from_here in paths:
        candidates = [from_here]
    elif any(path.startswith(source.module + "/") and path.endswith("/" + name) for path in paths):
        candidates = []
    else:
        candidates = [path for path in paths if path == name or path.endswith("/" + name)]
    for path in candidates:
        is_tested = path.startswith(TESTED_DIRECTLY.get(source.path, ()))
        if is_tested or (source.path.startswith(TESTS_OF_PARSERS) and path in FUZZED):
            continue
        top, _, rest = path.partition("/")
        if top in MODULES and top != source.module and rest.startswith("src/"):
            return top
    return None


def _layer_folder(path: str) -> str:
    """The name in LAYERS of the folder that a file of src/ lies in."""
    folders = path.split("/")[2:-1]
    return "/".join(folders[:2] if folders[:1] == ["engine"] else folders[:1])


def check_layers(sources: list[Source]) -> Iterator[Finding]:
    """The direction of includes: the engine and the shared SQL know no feature, and no feature knows the service.

    Among the layers of core's engine, only flow/ and relay/ are also held to it for headers outside src/, since those
    have the vocabulary of all layers.
    """
    files = {source.path: source for source in sources if source.is_cpp and source.module in MODULES}
    homes = {(path.split("/")[0], posixpath.basename(path)[:-4]): _layer_folder(path)
             for path in files if "/src/" in path and path.endswith(".cpp")}
    homes.update({("core", name): "features" for name in FEATURE_HEADERS})

    def home(path: str) -> str | None:
        if "/src/" in path:
            return _layer_folder(path)
        return homes.get((path.split("/")[0], posixpath.basename(path)[:-4]))

    for path, source in files.items():
        height = {folder: number for number, layer in enumerate(LAYERS[source.module]) for folder in layer}
        own = home(path)
        if path == f"core/include/{UMBRELLA}":
            continue
        if own is None:
            own = LAYERS[source.module][0][0]  # Anyone may include such a header, so it lies at the bottom.
        if own not in height:
            yield Finding(path, 1, f"{source.module}/src/{own} has no place in LAYERS")
            continue
        for line, name in includes(source):
            target = next((one for one in (f"{source.module}/src/{name}", name, f"{source.module}/include/{name}",
                                           f"core/include/{name}") if one in files), None)
            used = home(target) if target and name != COMPONENTS else None
            if target is None or used is None:
                continue
            if not target.startswith(source.module + "/"):
                is_wrong = path.startswith("backends/src/") and height[own] == 0 and used in ("features", "service")
            elif "/src/" in target or own in ("engine/flow", "engine/relay") or used in ("features", "service"):
                is_wrong = height.get(used, 0) > height[own] and (source.module == "core" or "/src/" in path)
            else:
                is_wrong = False
            if is_wrong:
                yield Finding(path, line, f"{own}/ may not know {name}, since {used}/ is built on it")


def check_repository(sources: list[Source]) -> Iterator[Finding]:
    for source in sources:
        methods = len(re.findall(r"\bvirtual (?!~)", without_text(source.text))) if source.path == REPOSITORY else 0
        if methods > REPOSITORY_METHODS:
            yield Finding(source.path, 1, f"{methods} methods; IEventRepository stays at {REPOSITORY_METHODS}")


def check_size(sources):
    for source in sources:
        if not source.path.endswith(CODE):
            continue
        for number, line in enumerate(source.text.splitlines(), 1):
            if len(line) > MAX_LINE:
                yield Finding(source.path, number, f"{len(line)} characters; at most {MAX_LINE}")


_ACCESS = re.compile(r"\s*(?:public|private|protected)\s*:")
_NOT_A_FUNCTION = re.compile(
    r"\s*(?:template\s*<[^{}]*>\s*)?(?:inline\s+)?(?:namespace|class|struct|union|enum|extern)\b"
    r"|\s*return\b|.*=\s*$", re.S)


def functions(code):
    """(first line, last line) of each outermost function body in code without text."""
    stack = []  # (is a function, first line)
    head_start = 0
    depth_of_function = None
    for found in re.finditer(r"[{};\n]", code):
        position, char = found.start(), found[0]
        if char == "{":
            label = _ACCESS.match(code, head_start, position)
            head = code[label.end() if label else head_start:position].lstrip()
            is_function = depth_of_function is None and "(" in head and not _NOT_A_FUNCTION.match(head)
            first = code.count("\n", 0, position - len(head)) + 1
            stack.append((is_function, first))
            if is_function:
                depth_of_function = len(stack)
        elif char == "}" and stack:
            is_function, first = stack.pop()
            if is_function:
                depth_of_function = None
                yield first, code.count("\n", 0, position) + 1
        if char in "{};" or (char == "\n" and code[head_start:position].lstrip().startswith("#")):
            head_start = position + 1


def check_functions(sources):
    for source in sources:
        if source.is_cpp:
            for first, last in functions(without_text(source.text)):
                if last - first + 1 > MAX_FUNCTION:
                    yield Finding(source.path, first, f"a function of {last - first + 1} lines; at most {MAX_FUNCTION}")


def check_language(sources):
    for source in sources:
        if not source.is_cpp:
            continue
        code = without_text(source.text)
        suspects = [word for word in TOO_NEW if word in code]
        for number, line in enumerate(code.splitlines(), 1):
            for word in suspects:
                if re.search(rf"\b{re.escape(word)}\b", line):
                    yield Finding(source.path, number, f"{word}: g++ 12 and clang 14 do not both have it")
        for line, name in includes(source):
            if name in TOO_NEW_HEADERS:
                yield Finding(source.path, line, f"<{name}>: g++ 12 and clang 14 do not both have it")


def check_ambient(sources):
    for source in sources:
        if not source.is_cpp or source.module != "core" or source.path.endswith(SUPPLIERS) \
                or source.path.startswith(SUPPLIER_FOLDERS):
            continue
        for number, line in enumerate(without_text(source.text).splitlines(), 1):
            match = AMBIENT.search(line)
            if match:
                yield Finding(source.path, number, f"{match.group(0).strip()}: time, chance, settings and threads "
                              "come into core's domain as arguments")


_THREADS = "core/internal/threads.hpp"
_THREAD_START = re.compile(r"\bstd::j?thread(\s+\w+)?\s*[({]\s*\[|\bstd::async\b|\bpthread_create\b"
                           r"|\bthreads_\.emplace_back\b")


def check_threads(sources: list[Source]) -> Iterator[Finding]:
    for source in sources:
        is_product = source.module in MODULES or source.path.startswith("tools/waybill/")
        if not (source.is_cpp and is_product) or "/bench/" in source.path or source.path == _THREADS:
            continue
        for number, line in enumerate(without_text(source.text).splitlines(), 1):
            if _THREAD_START.search(line):
                yield Finding(source.path, number, "this thread would take the program's signals: start it with "
                              "core/internal/threads.hpp")


def check_folders(folders, readmes):
    """`folders`: those at the root; `readmes`: those of them that have a README.md."""
    for folder in sorted(folders - {*FOLDERS, "docs"}):
        yield Finding(folder, 1, f"no folder but {', '.join(FOLDERS)} and docs at the root")
    for folder in FOLDERS:
        if folder not in readmes:
            yield Finding(folder, 1, "README.md is missing: what lives here, what it may depend on, how to add one")


_TEST_NAME = re.compile(r'\bTEST_CASE(?:_METHOD)?\s*\(\s*(?:[\w:]+\s*,\s*)?"((?:\\.|[^"\\\n])*)"')


def check_test_names(sources):
    """CMake splits a name at `;` and at brackets, Catch2 takes a leading `-` for a flag: such a test would not run."""
    for source in sources:
        if not source.is_cpp:
            continue
        for match in _TEST_NAME.finditer(source.text):
            if re.search(r"[;\[\]]|^[-~]|^$", match.group(1)):
                line = source.text.count("\n", 0, match.start()) + 1
                yield Finding(source.path, line, "ctest can't pass on this name: no ; [ ] and no - or ~ in front")


# What an event carries may be anybody's text.
_MARKUP = re.compile(r"\b(?:inner|outer)HTML\b|\binsertAdjacentHTML\b|\bdocument\.write|\bDOMParser\b|\beval\s*\(")


def check_markup(sources):
    for source in sources:
        if source.path.endswith(SCRIPTS):
            for match in _MARKUP.finditer(source.text):
                line = source.text.count("\n", 0, match.start()) + 1
                yield Finding(source.path, line, f"{match.group(0)}: text becomes text nodes, never HTML or code")


_TABLES_OWN = re.compile(r"backends/src/(features/.*|\w+/\w+_(table|dialect)\.cpp)")
# A dialect supplies the SQL for the time columns of such a table, whether the store has one or not.
_ADOPTED = re.compile(r"\b[Aa]dopted(?!/column_times)")


def check_adopted(sources):
    for source in sources:
        if not source.path.startswith("backends/src/") or _TABLES_OWN.fullmatch(source.path):
            continue
        for line, text in (*includes(source), *enumerate(without_text(source.text).splitlines(), 1)):
            if _ADOPTED.search(text):
                yield Finding(source.path, line,
                              "only a table's own files know whether it is adopted: ask backends::Table")


_SHARED_BY_STORES = ("backends/src/common/", "backends/src/sql/", "backends/src/repository/",
                     "backends/src/features/adopted/")
_DATABASE = re.compile(r"sqlite|mysql|mariadb|postgres|libpq|(?-i:\bP[QG][a-z]\w+)", re.I)
# A dialect can also be recognised by its address, its type or one of its constants.
_WHICH_DIALECT = re.compile(r"\bdialect_?\s*[=!]=|[=!]=\s*&?[\w.>()-]*\bdialect\b|\bis_(server|file)\b"
                            r"|\bdynamic_cast<[^>]*Dialect|\btypeid\b|traits(\(\))?\.\w+\s*[=!]=\s*\"")


def check_dialects(sources):
    """Code that several stores share may mention a database in comments and messages only."""
    for source in sources:
        if not source.is_cpp or not source.path.startswith(_SHARED_BY_STORES):
            continue
        for line, text in (*includes(source), *enumerate(without_text(source.text).splitlines(), 1)):
            if _DATABASE.search(text) or _WHICH_DIALECT.search(text):
                yield Finding(source.path, line, "shared code does not ask which database it is on: name what "
                              "differs in a member of Dialect or Driver")


CHECKS = (check_includes, check_size, check_functions, check_language, check_ambient, check_test_names, check_markup,
          check_adopted, check_dialects, check_layers, check_repository, check_threads)
