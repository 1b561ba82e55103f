package waybilltests

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"waybill"
	"waybilltests/store"
)

// One test has them all, because creating the tables takes longer than any of them.
func TestServers(t *testing.T) {
	onServers(t, func(t *testing.T, s *store.Store) {
		if s.Dialect != waybill.Postgres { // Older tables have JSON columns, which round and refuse some payloads.
			must(s.DB.Exec("ALTER TABLE biz_outbox_event MODIFY event_payload JSON NOT NULL, MODIFY event_headers JSON"))
		}
		for _, level := range []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelRepeatableRead} {
			for _, wanted := range []waybill.Status{waybill.Duplicate, conflict, waybill.Inserted} {
				t.Run(fmt.Sprint("race ", level, " ", wanted), func(t *testing.T) { race(t, s, level, wanted) })
			}
		}
		t.Run("round trips", func(t *testing.T) { roundTrips(t, s) })
		t.Run("rounding", func(t *testing.T) { rounding(t, s) })
		if s.Dialect == waybill.Postgres {
			t.Run("unusable transactions", func(t *testing.T) { unusableOnPostgres(t, s) })
		} else {
			t.Run("character set", func(t *testing.T) { characterSet(t, s) })
			t.Run("JSON of the server", func(t *testing.T) { serverJSON(t, s) })
			t.Run("own constraint", func(t *testing.T) { ownConstraint(t, s) })
		}
	})
}

// race lets the second transaction wait for the first one's row. It gets Inserted if the first rolls back.
func race(t *testing.T, s *store.Store, level sql.IsolationLevel, wanted waybill.Status) {
	outbox, event := waybill.NewOutbox(s.Dialect, waybill.Options{}), paid(fmt.Sprint(level, wanted))
	first, second := begin(t, s), must(s.DB.BeginTx(ctx, &sql.TxOptions{Isolation: level}))
	defer second.Rollback()
	must(outbox.Append(ctx, first.Executor, event))
	if wanted == conflict {
		event.Type = "OTHER"
	}
	var result waybill.Result
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = outbox.Append(ctx, second, event)
		done <- err
	}()
	awaitInsert(t, s)
	if wanted == waybill.Inserted {
		check(t, first.Rollback())
	} else {
		check(t, first.Commit())
	}

	err := <-done
	if s.Dialect == waybill.Postgres && level == sql.LevelRepeatableRead && wanted != waybill.Inserted {
		// The type assertion shows that the error is not even wrapped.
		if failure, ok := err.(*pgconn.PgError); !ok || failure.Code != "40001" {
			t.Fatalf("wanted a serialization failure, found %v", err)
		}
		return
	}
	equal(t, outcome(t, result, err), wanted)
	equal(t, must(outbox.Append(ctx, second, paid(event.No+" next"))).Status, waybill.Inserted)
	check(t, second.Commit())
}

// awaitInsert polls until another connection is within an INSERT.
func awaitInsert(t *testing.T, s *store.Store) {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		if isInserting(t, s) {
			return
		}
	}
	t.Error("the second transaction does not wait for the first")
}

func isInserting(t *testing.T, s *store.Store) (found bool) {
	if s.Dialect == waybill.Postgres {
		check(t, s.DB.QueryRow("SELECT count(*) > 0 FROM pg_stat_activity "+
			"WHERE datname = current_database() AND wait_event_type = 'Lock'").Scan(&found))
		return found
	}
	// MySQL 9 fails a query of information_schema.processlist while any session's statement holds an emoji.
	rows := must(s.DB.Query("SHOW PROCESSLIST"))
	defer rows.Close()
	var database, info sql.NullString
	columns := make([]any, len(must(rows.Columns())))
	for i := range columns {
		columns[i] = new(any)
	}
	columns[3], columns[7] = &database, &info
	for !found && rows.Next() {
		check(t, rows.Scan(columns...))
		found = strings.HasSuffix(s.URL, "/"+database.String) && strings.Contains(info.String, "INSERT")
	}
	return found
}

func characterSet(t *testing.T, s *store.Store) {
	tx := begin(t, open(t, "mysql", s.URL, "charset=latin1"))
	_, err := waybill.NewOutbox(s.Dialect, waybill.Options{}).Append(ctx, tx.Executor, paid("E1"))
	if !errors.Is(err, waybill.ErrCharacterSet) || !strings.Contains(err.Error(), "utf8mb4, not latin1") {
		t.Errorf("found %v", err)
	}
}

// serverJSON passes valid JSON that is too deep for MariaDB, and has a number that is too large for MySQL.
func serverJSON(t *testing.T, s *store.Store) {
	text := json.RawMessage(`{"a":` + strings.Repeat("[", 40) + "1e999" + strings.Repeat("]", 40) + "}")
	inPayload, inHeaders := paid("E1"), paid("E1")
	inPayload.Payload, inHeaders.Headers = text, text
	tx, outbox := begin(t, s), waybill.NewOutbox(s.Dialect, waybill.Options{})
	for field, event := range map[string]waybill.Event{"event_payload": inPayload, "event_headers": inHeaders} {
		var invalid *waybill.InvalidEventError
		_, err := outbox.AppendAll(ctx, tx.Executor, []waybill.Event{paid("E0"), event, paid("E2")})
		if !errors.As(err, &invalid) || invalid.Field != field || invalid.EventNo != "E1" {
			t.Errorf("wanted a refusal of %s, found %v", field, err)
		}
	}
}

// MariaDB reports a constraint of the user's with the same number as JSON that is too deep.
func ownConstraint(t *testing.T, s *store.Store) {
	must(s.DB.Exec("ALTER TABLE biz_outbox_event ADD CONSTRAINT mine CHECK (event_no <> 'unlucky')"))
	_, err := waybill.NewOutbox(s.Dialect, waybill.Options{}).Append(ctx, begin(t, s).Executor, paid("unlucky"))
	if _, ok := err.(*mysql.MySQLError); !ok {
		t.Errorf("found %v", err)
	}
}
