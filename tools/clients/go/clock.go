package waybill

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"
)

func checkDue(event *Event) *InvalidEventError {
	if event.NotBefore.IsZero() {
		return nil
	}
	if event.Delay != 0 {
		return invalid("next_retry_time", "is given twice; set Delay or NotBefore, not both")
	}
	return checkInstant(event.NotBefore)
}

// checkInstant keeps to the range of MySQL's DATETIME. No time.Duration reaches beyond it.
func checkInstant(instant time.Time) *InvalidEventError {
	if year := instant.UTC().Year(); year < 1000 || year > 9999 {
		return invalid("next_retry_time", "is outside the years 1000 to 9999")
	}
	return nil
}

// clock is the store's time, and the zone in which its tables keep times.
type clock struct {
	now  time.Time
	zone *time.Location
}

func (o *Outbox) readClock(ctx context.Context, db Executor) (clock, error) {
	answer, err := o.named["clock"].queryOne(ctx, db, 2)
	if err != nil {
		return clock{}, err
	}
	now, err := strconv.ParseInt(answer[0], 10, 64)
	if err != nil {
		return clock{}, fmt.Errorf("waybill: reading the database's clock: %w", err)
	}
	zone, err := zoneNamed(answer[1])
	return clock{time.UnixMicro(now), zone}, err
}

// due returns the event's due time as the tables keep it: microseconds since 1970 on the zone's wall clock. A
// time.Time is never bound, because each driver would convert it to a zone of its own.
func (c clock) due(event *Event) string {
	due := event.NotBefore
	if due.IsZero() {
		due = c.now.Add(event.Delay)
	}
	_, offset := due.In(c.zoneOf(due)).Zone()
	return strconv.FormatInt(due.Add(time.Duration(offset)*time.Second).UnixMicro(), 10)
}

// instant reverses due.
func (c clock) instant(micros int64) time.Time {
	t := time.UnixMicro(micros).UTC()
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), c.zoneOf(t)).UTC()
}

// zoneOf leaves the last year in UTC, as the relay does, so that "never" still fits the column east of Greenwich.
func (c clock) zoneOf(t time.Time) *time.Location {
	if t.UTC().Year() == 9999 {
		return time.UTC
	}
	return c.zone
}

// zones maps names to a *time.Location, because time.LoadLocation reads a file on every call.
var zones sync.Map

func zoneNamed(name string) (*time.Location, error) {
	if zone, ok := zones.Load(name); ok {
		return zone.(*time.Location), nil
	}
	zone, err := time.LoadLocation(name)
	if fixed, notFixed := time.Parse("-07:00", name); notFixed == nil {
		_, offset := fixed.Zone()
		zone = time.FixedZone(name, offset)
	} else if err != nil {
		return nil, fmt.Errorf("waybill: the tables' time zone needs the package tzdata or time/tzdata: %w", err)
	}
	zones.Store(name, zone)
	return zone, nil
}
