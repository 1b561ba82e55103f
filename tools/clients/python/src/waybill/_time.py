"""Converts due times, which cross the driver as microseconds since 1970 so that no driver applies a zone."""

import re
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from ._errors import WaybillError, refusal

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
_OUTSIDE = "is outside the years 1000 to 9999"


def _zone(name: str | None, time: datetime) -> tzinfo:
    # The last year stands for "never" in every zone, and an offset could push it out of range.
    if not name or name == "UTC" or time.year == 9999:
        return UTC
    if offset := re.fullmatch(r"([+-])(\d\d):(\d\d)", name):
        return timezone(timedelta(hours=int(offset[1] + offset[2]), minutes=int(offset[1] + offset[3])))
    try:
        return ZoneInfo(name)
    except ZoneInfoNotFoundError:
        raise WaybillError(f"the tables' time zone {name} is unknown on this machine; install tzdata") from None


def checked_due(delay: object, not_before: object) -> timedelta | datetime:
    if delay is not None and not_before is not None:
        raise refusal("next_retry_time", "takes a delay or an instant, not both")
    if not_before is None:
        if not isinstance(delay, timedelta):
            raise refusal("next_retry_time", f"takes a timedelta as its delay, not {type(delay).__name__}")
        return delay
    if not isinstance(not_before, datetime) or not_before.utcoffset() is None:
        raise refusal("next_retry_time", "takes a datetime with a time zone as its instant")
    return not_before


def to_store(due: timedelta | datetime, now: str, zone: str | None) -> str:
    """Returns the value of next_retry_time, given the answer of the statement `clock`."""
    try:
        instant = (_EPOCH + int(now) * _MICROSECOND + due if isinstance(due, timedelta) else due).astimezone(UTC)
        local = instant.astimezone(_zone(zone, instant)).replace(tzinfo=UTC)
    except OverflowError:
        raise refusal("next_retry_time", _OUTSIDE) from None
    if min(instant, local).year < 1000:
        raise refusal("next_retry_time", _OUTSIDE)
    return str((local - _EPOCH) // _MICROSECOND)


def from_store(due: str | None, zone: str | None) -> datetime | None:
    if due is None:
        return None
    local = _EPOCH + int(due) * _MICROSECOND
    return local.replace(tzinfo=_zone(zone, local)).astimezone(UTC)
