"""What the statements about units and zones must select or change."""

from tests.stores.sql.cases import FAILED, LIMIT, ONE, PENDING, case, is_in, rows
from tests.stores.sql.models import TESTED_ELSEWHERE
from tests.stores.sql.world import EARLY, LATER, NOW, PAST

case("due_in_other_units", rows(lambda e: is_in(e, PENDING, FAILED) and e.next_retry_time in (EARLY, NOW, LATER)),
     sqlite=[EARLY, EARLY, NOW, NOW, LATER, LATER + 1])
case("created_in_other_units", rows(lambda e: e.id > ONE and e.create_time == PAST, limit=LIMIT), sqlite=[ONE, LIMIT],
     after=f"UPDATE biz_outbox_event SET create_time = create_time / 1000 WHERE create_time = {PAST}")
case("set_times", rows(lambda e: e.id == ONE), sqlite=[ONE, 1, 2, 3])
case("unsign_marks", rows(lambda mark: mark.event_table == "a", lambda mark: (mark.event_id, ""), "mark"), mysql=["a"],
     shows="event_id, takers", columns=2)
TESTED_ELSEWHERE["own_times"] = "tests/stores/times/mysql_times_test.py"
TESTED_ELSEWHERE["has_claim_by_waybill"] = "tests/stores/times/zone_question_test.py"
