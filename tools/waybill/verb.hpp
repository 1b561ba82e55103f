#pragma once
// A verb of the command: its name, what it says about itself, how it declares its options. One table in main.cpp.

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace CLI {
class App;
}

namespace waybill::cli {

class Session;

/// Exit statuses of every verb but `check` and `doctor`, which have those of monitoring plug-ins.
enum Exit : int { kDone = 0, kFailed = 1, kUsage = 2, kNotAccepted = 3 };

/// What holds for every verb, for the overview and the man page.
constexpr const char* kConventions =
    R"(Durations are written 250ms, 2s, 5m, 12h, 30d; times like 2026-11-30T17:38:00Z. Results go to standard output,
everything else to standard error.
Environment: WAYBILL_STORE, WAYBILL_CONFIG, and WAYBILL_VERB_FLAG for any flag. Flags win over them, they over the file.
Exit status: 0 done, 1 failed, 2 wrong usage, 3 some events not accepted; check and doctor have those of monitoring
plug-ins.)";

/// What the verb does once its options are read; returns the exit status.
using Action = std::function<int()>;

struct Verb {
  std::string_view group;  ///< Its heading in the overview and the man page.
  std::string_view name;
  std::string_view summary;
  Action (*define)(CLI::App& app, Session& session);  ///< adds the verb's options; they live as long as the action
  std::string_view also_table{};                      ///< a second table of the configuration file it reads
  bool monitoring{false};                             ///< every error is status 3, told on standard output
};

/// A verb with its options declared.
struct VerbApp {
  const Verb* verb;
  std::shared_ptr<Session> session;  ///< what the options write to
  std::shared_ptr<CLI::App> app;
  Action action;
};

/// In the order of the overview.
[[nodiscard]] std::vector<VerbApp> all_verbs();

Action define_setup(CLI::App& app, Session& session);
Action define_init(CLI::App& app, Session& session);
Action define_rules(CLI::App& app, Session& session);
Action define_put(CLI::App& app, Session& session);
Action define_consume(CLI::App& app, Session& session);
Action define_relay(CLI::App& app, Session& session);
Action define_work(CLI::App& app, Session& session);
Action define_list(CLI::App& app, Session& session);
Action define_show(CLI::App& app, Session& session);
Action define_stats(CLI::App& app, Session& session);
Action define_retry(CLI::App& app, Session& session);
Action define_cancel(CLI::App& app, Session& session);
Action define_send(CLI::App& app, Session& session);
Action define_archive(CLI::App& app, Session& session);
Action define_purge(CLI::App& app, Session& session);
Action define_rollup(CLI::App& app, Session& session);
Action define_backup(CLI::App& app, Session& session);
Action define_restore(CLI::App& app, Session& session);
Action define_check(CLI::App& app, Session& session);
Action define_doctor(CLI::App& app, Session& session);
Action define_reconcile(CLI::App& app, Session& session);
Action define_serve(CLI::App& app, Session& session);
Action define_bench(CLI::App& app, Session& session);
Action define_subscribe(CLI::App& app, Session& session);
Action define_keygen(CLI::App& app, Session& session);
Action define_urls(CLI::App& app, Session& session);
Action define_manual(CLI::App& app, Session& session);

}  // namespace waybill::cli
