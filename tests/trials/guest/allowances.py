"""The exceptions to the trial's rule. docs/concepts/guest.md has each of them, with what the user does instead."""

import re
from dataclasses import dataclass

from tests.trials.guest import dumps
from tests.trials.guest.life import Life
from tests.trials.guest.steps import MYSQL, REMAP, SERVERS

NO_STATUS = "no-status no-status-filter"


@dataclass(frozen=True)
class Allowance:
    """The step is refused with the pattern `error`. The application then does `instead`, and the rule holds again.

    A case that is not refused fails, so that no entry outlives its cause.
    """

    step: str
    stores: str
    tables: str
    reason: str
    error: str
    instead: object


def without(pattern):
    return lambda script: re.sub(pattern, "", script)


ALLOWANCES = [
    Allowance("rename-mapped", SERVERS, NO_STATUS, "the trigger names the column, and the event would lack its value",
              "waybill init", REMAP),
    Allowance("installer-leaves", MYSQL, NO_STATUS, "a trigger runs as the user who created it",
              "definer", ["CREATE USER {user} ACCOUNT LOCK", "GRANT ALL ON {database}.* TO {user}"]),
    Allowance("restore-as-owner", MYSQL, NO_STATUS, "only an administrator may restore another user's trigger",
              "SUPER", dumps.moved(dumps.by_owner(without(r"DEFINER=`\w+`@`[^`]+`")))),
    Allowance("dump-one-table", MYSQL, NO_STATUS, "the table's dump has the trigger, but not the table of copies",
              "waybill_delivery_copy", dumps.copy_one_table("--skip-triggers")),
    Allowance("dump-one-table", "postgres", NO_STATUS, "the table's dump has the trigger, but not its function",
              "waybill_delivery_copy", dumps.copy_one_table(edit=without(r"(?m)^(CREATE|ALTER) .*TRIGGER waybill_.*"))),
    Allowance("dump-in-two", "postgres", NO_STATUS, "the trigger copies rows whose copies are in the dump too",
              "duplicate key.*waybill_delivery_copy", dumps.moved(dumps.by_schema_then_rows("--disable-triggers"))),
    Allowance("last-id", "postgres", NO_STATUS, "lastval() is of the last sequence used, which is that of the copies",
              "lastval", ()),
    Allowance("rename-schema", "postgres", NO_STATUS, "the trigger's function has the schema in its search_path",
              "waybill_delivery_copy", Life.init),
]


def allowance_for(case):
    return next((one for one in ALLOWANCES
                 if one.step == case.step and case.store in one.stores.split() and case.table in one.tables.split()),
                None)
