"""What happens to a device in one week, as a list of steps that a seed decides."""

import base64
import json
from dataclasses import dataclass

from tests.trials.device.link import REFUSING, SILENT, UP

HOUR = 3600
WEEK = 7 * 24 * HOUR
GOOD, BAD, LARGE = "good", "bad", "large"
LARGE_SIZE = 100_000
BROKERS_LIMIT = 131_072
TROUBLES = ("outage", "bad", "large", "disk")


@dataclass(frozen=True)
class Step:
    """The sensors are read once in each step. Only the first sensor has bad and large readings."""

    link: str = UP
    first_sensor: tuple[str, ...] = (GOOD,)
    is_disk_full: bool = False
    cut_after: int = 0  # The link stays up for so many bytes of this step, and only then takes its state.


@dataclass(frozen=True)
class Reading:
    number: str
    sensor: int
    kind: str
    payload: dict

    def line(self):
        return json.dumps({"event_no": self.number, "aggregate_type": "SENSOR", "aggregate_id": str(self.sensor),
                           "event_type": "MEASURED", "topic": "readings", "event_payload": self.payload}) + "\n"


def episodes(chance, period, is_short):
    """Yields the troubles that an episode has, and its steps."""
    def lasting(hours, **how):
        return [Step(**how)] * max(1, hours * HOUR // period)

    def down():
        return chance.choice((REFUSING, SILENT))

    # Four days outlast the default policy of retries.
    yield {"outage"}, lasting(chance.choice((6, 24, 96)), link=REFUSING)
    yield {"outage"}, lasting(chance.randint(1, 8), link=SILENT)
    yield {"bad"}, [Step(first_sensor=(BAD,))] * 3
    yield {"large"}, [Step(first_sensor=(LARGE, GOOD))]
    # The link returns while the disk is still full.
    yield {"disk"}, (lasting(4, link=REFUSING) + lasting(2, link=REFUSING, is_disk_full=True)
                     + lasting(4, is_disk_full=True))
    if is_short:
        return
    yield {"bad"}, [Step(first_sensor=(BAD, GOOD))]
    yield {"disk"}, lasting(chance.randint(1, 6), is_disk_full=True)
    state = down()
    yield {"outage", "bad"}, [Step(state, (BAD,) * chance.randint(1, 3)), *lasting(chance.randint(1, 6), link=state)]
    state = down()
    yield {"outage", "large"}, [Step(state, (LARGE,), cut_after=chance.randint(5_000, 30_000)), *lasting(1, link=state)]
    state = down()
    kinds = tuple(chance.sample((BAD, LARGE, GOOD), 3))
    yield {"outage", "bad", "large"}, [Step(state, kinds), *lasting(2, link=state)]


def plan_week(chance, period, is_short, troubles):
    """A calm step begins the week and follows each episode."""
    parts = [[*steps, Step()] for has, steps in episodes(chance, period, is_short) if has <= set(troubles)]
    parts += [[Step()]] * (WEEK // period - sum(map(len, parts)))
    chance.shuffle(parts)
    return [Step(), *(step for part in parts for step in part)]


def plan_readings(chance, steps, sensors, is_bad_oversized):
    """Returns a list of readings for each step."""
    def noise(size):
        return base64.b64encode(chance.randbytes(size * 3 // 4)).decode()

    def reading(number, sensor, kind):
        payload = {"no": number, "c": None if kind == BAD else chance.randint(150, 300) / 10}
        if kind == LARGE:
            payload["photo"] = noise(LARGE_SIZE)
        elif kind == BAD and is_bad_oversized:
            payload["photo"] = noise(BROKERS_LIMIT + 1000)
        return Reading(number, sensor, kind, payload)

    return [[reading(f"T{at}.{sensor}.{nth}", sensor, kind) for sensor in range(sensors)
             for nth, kind in enumerate((GOOD,) if sensor else step.first_sensor)] for at, step in enumerate(steps)]
