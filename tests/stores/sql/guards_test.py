"""guards_test.py WAYBILL DIALECT [STATEMENT...]: each statement with a guard does what models.py says, and would
not with any one guard left out or off by one. So a guard that is lost fails here, and so does a new one without a test.
"""

import re
import sys
from types import SimpleNamespace

from tests.stores.sql import adopted_models  # noqa: F401  (it adds cases)
from tests.stores.sql import databases
from tests.stores.sql import guards
from tests.stores.sql import models
from tests.stores.sql import order_models  # noqa: F401  (it adds cases)
from tests.stores.sql import postgres_models
from tests.stores.sql import salvage_models  # noqa: F401  (it adds cases)
from tests.stores.sql import schema_models  # noqa: F401  (it adds cases)
from tests.stores.sql import subscription_models  # noqa: F401  (it adds cases)
from tests.stores.sql import time_models  # noqa: F401  (it adds cases)
from tests.stores.sql import upkeep_models  # noqa: F401  (it adds cases)
from tests.stores.sql import world
from tests.stores.sql import write_once_models  # noqa: F401  (it adds cases)
from tests.stores.sql.cases import CASES, NAMES

# Every statement meets all of them: a guard that is lost has no mutant that could ask for more.
WORLDS = {"sqlite": 400, "mysql": 150, "postgres": 100}


class Trial:
    """One statement on one database, and those of its mutants that no world has caught yet."""

    def __init__(self, database, name, text, cases):
        self.database, self.name, self.text, self.cases = database, name, text, cases
        self.alive = {fault: wrong for fault, wrong in guards.mutants(text).items()
                      if not fault.startswith(models.MAKES_NO_DIFFERENCE.get(name, ()))}
        self.written = re.match(r"(?:UPDATE(?: IGNORE)?|DELETE FROM|(?:INSERT|REPLACE)[A-Z ]* INTO) (\S+)", text)
        self.has_effect = self.written or re.match(r"WITH .*\bUPDATE \w+ SET", text)
        self.is_ordered = not self.written and re.search(r"ORDER BY [^()]*$", text)

    def result(self, text, case):
        names = {**NAMES, **self.database.names, **case.names}

        def run(sql, values=()):
            while "{" in sql:
                sql = re.sub(r"\{([^}]*)\}", lambda found: names[found[1]], sql)
            return self.database.run(sql, values)

        if not self.has_effect and not case.after:
            return self.normal(run(text, case.values), case)
        run("SAVEPOINT trial")
        try:
            if case.after:
                run(case.after)
            if not self.written:
                return self.normal(run(text, case.values), case)
            look = f"SELECT {case.shows}, t.* FROM {case.table or self.written[1]} AS t"
            before = set(run(look))
            run(text, case.values)
            after = set(run(look))
        finally:
            run("ROLLBACK TO trial")
            run("RELEASE SAVEPOINT trial")
        return self.normal(before - after if text.startswith("DELETE") else after - before, case)

    def normal(self, rows, case):
        rows = [(row if isinstance(row, tuple) else (row,))[:case.columns] for row in rows]
        return rows if self.is_ordered else sorted(rows, key=lambda row: list(map(str, row)))

    def play(self, tables):
        for case in self.cases:
            expected = self.normal(case.model(tables), case)
            got = self.result(self.text, case)
            if got != expected:
                raise AssertionError(f"with {case.values}: {got}, not {expected}")
            for fault, text in list(self.alive.items()):
                try:
                    if self.result(text, case) != expected:
                        del self.alive[fault]
                except databases.Refused:
                    del self.alive[fault]


def load(database, seed):
    database.run("BEGIN")
    tables = world.draw(seed)
    for table, rows in tables.items():
        database.run(f"DELETE FROM {table}")
        if rows:
            columns = vars(rows[0])
            marks = ", ".join([f"({', '.join('?' * len(columns))})"] * len(rows))
            database.run(f"INSERT INTO {table} ({', '.join(columns)}) VALUES {marks}",
                         [value for row in rows for value in vars(row).values()])
    return SimpleNamespace(**{table.split("_")[-1]: rows for table, rows in tables.items()})


def problems_on(database, texts, cases, worlds):
    trials = [Trial(database, name, text, cases[name]) for name, text in texts.items()]
    faults = sum(len(trial.alive) for trial in trials)
    for seed in range(worlds):
        tables = load(database, seed)
        for trial in list(trials):
            try:
                trial.play(tables)
            except Exception as error:
                yield f"{database.name}: {trial.name}, world {seed}: {error!r}"
                trials.remove(trial)
        database.run("ROLLBACK")
    for trial in trials:
        for fault in trial.alive:
            yield f"{database.name}: {trial.name}: nothing notices: {fault}"
    print(f"{database.name}: {len(texts)} statements, {faults} faults put in, {worlds} worlds")


def main(command, dialect, *only):
    texts = {name: models.FRAMES.get(name, "%s") % text for name, text in databases.statements(dialect).items()}
    if dialect == "postgres":
        texts = postgres_models.prepare(texts)
    cases = CASES[dialect]
    problems = [f"{name}: there is no such statement" for name in cases.keys() - texts.keys()]
    problems += [f"{name}: has guards, and no case in models.py" for name, text in texts.items()
                 if name not in cases and name not in models.TESTED_ELSEWHERE
                 and not re.match("CREATE (TABLE|INDEX)", text) and guards.mutants(text)]
    texts = {name: texts[name] for name in only or texts if name in cases}
    for database in getattr(databases, dialect)(command):
        problems += problems_on(database, texts, cases, WORLDS[dialect])
    sys.exit("\n".join(problems) or 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
