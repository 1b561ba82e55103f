package waybilltests

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"waybill"
	"waybilltests/store"
)

// bill does its work, and at the first attempt goes wrong in the way that the event's number says.
func bill(ctx context.Context, dialect waybill.Dialect, tx waybill.Executor, e waybill.HandlerEvent) error {
	must(tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO work VALUES ('%s %d')", e.No, e.Attempt)))
	switch {
	case e.Attempt > 1:
	case e.No == "fails":
		return errors.New("not yet")
	case e.No == "panics":
		panic("not yet")
	case e.No == "spoils" && dialect == waybill.Postgres:
		_, _ = tx.ExecContext(ctx, "SELECT 1 / 0")
	case e.No == "spoils":
		must(tx.ExecContext(ctx, "ROLLBACK")) // This is what a deadlock does on MySQL.
	}
	return nil
}

func billing(name string, s *store.Store) waybill.InboxHandler {
	return waybill.WithInbox(name, s.Dialect, s.DB, func(ctx context.Context, tx *sql.Tx, e waybill.HandlerEvent) error {
		return bill(ctx, s.Dialect, tx, e)
	})
}

func checkWorksOnce(t *testing.T, s *store.Store, handler waybill.InboxHandler) {
	must(s.DB.Exec("CREATE TABLE IF NOT EXISTS work (done TEXT)"))
	for _, table := range []string{"work", "biz_outbox_event", "biz_event_inbox"} {
		must(s.DB.Exec("DELETE FROM " + table))
	}
	tx := begin(t, s)
	must(waybill.NewInbox(s.Dialect).ConsumeOnce(ctx, tx.Executor, "billing", "known"))
	check(t, tx.Commit())
	h := newHandling(t, s, waybill.HandlersOptions{}, unrelated("a", "fails", "known", "panics", "b", "spoils")...)
	h.HandleOnce("ORDER_PAID", handler)
	h.deliver(6)
	equal(t, firstColumn(s, "SELECT done FROM work ORDER BY 1"), []string{"a 1", "b 1", "fails 2", "panics 2", "spoils 2"})
	equal(t, s.DB.Stats().InUse, 0)
}

func TestHandlersCommitWorkOnceAndNoneThatFailed(t *testing.T) {
	for _, driver := range []string{"sqlite3", "modernc"} {
		created := newSQLite(t)
		created.Close() // Two copies of SQLite in a process must not share a file.
		s := open(t, driver, created.URL)
		checkWorksOnce(t, s, billing("billing", s))
	}
	onServers(t, func(t *testing.T, s *store.Store) {
		if checkWorksOnce(t, s, billing("billing", s)); s.Dialect != waybill.Postgres {
			return
		}
		pool := must(pgxpool.New(ctx, s.URL))
		defer pool.Close()
		checkWorksOnce(t, s, waybill.WithPgxInbox[pgconn.CommandTag, pgx.Rows, pgx.Tx]("billing", pool,
			func(ctx context.Context, tx pgx.Tx, e waybill.HandlerEvent) error {
				return bill(ctx, s.Dialect, waybill.Pgx[pgconn.CommandTag, pgx.Rows](tx), e)
			}))
	})
}

func TestHandlersShareAnInboxNameOnlyWhereItHidesNothing(t *testing.T) {
	s := newSQLite(t)
	start := func(table, name string, types ...string) error {
		h := newHandling(t, s, waybill.HandlersOptions{Table: table})
		for _, eventType := range types {
			h.HandleOnce(eventType, billing(name, s))
		}
		return h.Start(ctx)
	}
	mentions(t, start("", "", "A"), "consumer")
	mentions(t, start("", "billing", "A", "B", "A"), "type 'A' have the inbox name 'billing'")
	check(t, start("", "billing", "A", "B"))
	mentions(t, start("biz_message_event", "billing", "C"), "different tables")
	for _, o := range []waybill.HandlersOptions{
		{Store: s.URL + "?table=biz_message_event"},
		{Store: s.URL, StoreOptions: map[string]string{"table": "biz_message_event"}},
	} {
		h := waybill.NewHandlers(o)
		t.Cleanup(func() { check(t, h.Stop(ctx)) })
		h.HandleOnce("C", billing("billing", s))
		mentions(t, h.Start(ctx), "different tables")
	}
}
