package waybilltests

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"testing"
	"time"

	"waybill"
	"waybilltests/store"
)

func TestRoundTripsOnSQLite(t *testing.T) { roundTrips(t, newSQLite(t)) }

// roundTrips counts the statements for new events, and for new ones between duplicates.
func roundTrips(t *testing.T, s *store.Store) {
	tx, outbox := beginCounting(t, s), waybill.NewOutbox(s.Dialect, waybill.Options{})
	wanted := map[waybill.Dialect][2]int{
		waybill.SQLite: {2, 4}, waybill.Postgres: {3, 4}, waybill.MySQL: {4, 6}, waybill.MariaDB: {4, 6},
	}[s.Dialect]
	for _, size := range []int{4, 200} {
		var all, half []waybill.Event
		for i := 0; i < size; i++ {
			event := paid(fmt.Sprint("list ", size, " ", i))
			event.Delay = time.Hour
			if all = append(all, event); i%2 == 0 {
				half = append(half, event)
			}
		}
		for i, events := range [][]waybill.Event{half, all} {
			tx.statements = 0
			must(outbox.AppendAll(ctx, tx, events))
			equal(t, tx.statements, wanted[i])
		}
	}
}

func TestAListIsValidatedBeforeAnyStatementOrID(t *testing.T) {
	tx, faulty := beginCounting(t, newSQLite(t)), paid("E2")
	faulty.Type = ""
	outbox := waybill.NewOutbox(waybill.SQLite, waybill.Options{NewID: func() int64 { panic("asked for an id") }})
	_, err := outbox.AppendAll(ctx, tx, []waybill.Event{paid("E1"), faulty})
	var invalid *waybill.InvalidEventError
	equal(t, errors.As(err, &invalid) && invalid.EventNo == "E2" && tx.statements == 0, true)
}

func TestNewNoIsAskedOnlyForEventsWithoutANumber(t *testing.T) {
	tx := begin(t, newSQLite(t)).Executor
	outbox := waybill.NewOutbox(waybill.SQLite, waybill.Options{NewNo: waybill.UUIDv7})
	events := []waybill.Event{paid("E1"), paid("")}
	results := must(outbox.AppendAll(ctx, tx, events))
	equal(t, results, []waybill.Result{{Status: "inserted"}, {Status: "inserted", No: must(outbox.Events(ctx, tx))[1].No}})
	equal(t, events[1].No, "")
	equal(t, must(outbox.Append(ctx, tx, paid(results[1].No))).Status, waybill.Duplicate)
}

// rounding expects one warning from MySQL, which names the first event that is stored with another value.
func rounding(t *testing.T, s *store.Store) {
	var logged strings.Builder
	log.SetOutput(&logged)
	defer log.SetOutput(os.Stderr)
	tx := begin(t, s).Executor
	for i, one := range []struct {
		json      string
		isRounded bool
	}{
		{`[18446744073709551615,-9223372036854775808,0.1234567890123456,1.50000000000000000000]`, false},
		{`["\"1.123456789012345678","\\",1.2345678901234567e300]`, false},
		{`12345678901234567.89`, true}, {`["\\",-1.123456789012345678E-5]`, true}, {`18446744073709551617`, true},
	} {
		for _, inHeaders := range []bool{false, true} {
			logged.Reset()
			first, outbox := paid(fmt.Sprint("digits ", i, inHeaders)), waybill.NewOutbox(s.Dialect, waybill.Options{})
			if first.Payload = json.RawMessage(one.json); inHeaders {
				first.Payload, first.Headers = 1, map[string]any{"h": first.Payload}
			}
			second := first
			second.No = "next " + first.No
			must(outbox.AppendAll(ctx, tx, []waybill.Event{paid("plain"), first, second}))
			must(outbox.Append(ctx, tx, second))
			if one.isRounded && s.Dialect == waybill.MySQL {
				equal(t, strings.Count(logged.String(), "\n"), 1)
				equal(t, strings.Contains(logged.String(), `event "`+first.No+`": a number in it loses digits`), true)
			} else {
				equal(t, logged.String(), "")
			}
		}
	}
}
