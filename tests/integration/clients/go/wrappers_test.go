package waybilltests

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"waybill"
	"waybilltests/store"
)

// writeOnly is a transaction that cannot query, and counts its statements.
type writeOnly struct {
	tx         *sql.Tx
	statements int
}

func (w *writeOnly) Commit() error   { return w.tx.Commit() }
func (w *writeOnly) Rollback() error { return w.tx.Rollback() }

func (w *writeOnly) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	w.statements++
	return w.tx.ExecContext(ctx, query, args...)
}

// counting is a complete wrapper.
type counting struct{ writeOnly }

func (c *counting) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	c.statements++
	return c.tx.QueryContext(ctx, query, args...)
}

func beginCounting(t *testing.T, s *store.Store) *counting {
	return &counting{writeOnly{tx: begin(t, s).Executor.(*sql.Tx)}}
}

func isUnsupported(t *testing.T, err error, says string) {
	t.Helper()
	if !errors.Is(err, waybill.ErrUnsupportedTransaction) || !strings.Contains(err.Error(), says) {
		t.Errorf("wanted a refusal with %q, found %v", says, err)
	}
}

func TestAWrapperThatCannotQueryIsRefusedBeforeAnyStatement(t *testing.T) {
	tx, outbox := &beginCounting(t, newSQLite(t)).writeOnly, waybill.NewOutbox(waybill.SQLite, waybill.Options{})
	_, err := outbox.Append(ctx, tx, paid("E1"))
	isUnsupported(t, err, "writeOnly has no method QueryContext")
	_, err = outbox.Events(ctx, tx)
	isUnsupported(t, err, "QueryContext")
	received := waybill.ReceivedEvent{No: "E1", Origin: "eu"}
	_, err = waybill.NewInbox(waybill.SQLite).ConsumeEventOnce(ctx, tx, "billing", received)
	isUnsupported(t, err, "QueryContext")
	equal(t, tx.statements, 0)
	// Without an origin, the inbox never queries.
	equal(t, must(waybill.NewInbox(waybill.SQLite).ConsumeOnce(ctx, tx, "billing", "E1")), true)
}

func TestWhatAFailedBeginReturnsIsNoTransaction(t *testing.T) {
	outbox, inbox := waybill.NewOutbox(waybill.Postgres, waybill.Options{}), waybill.NewInbox(waybill.Postgres)
	for _, tx := range []waybill.Executor{
		(*sql.Tx)(nil), (*counting)(nil), waybill.Pgx[pgconn.CommandTag, pgx.Rows](pgx.Tx(nil)),
	} {
		_, err := outbox.Append(ctx, tx, paid("E1"))
		equal(t, err, waybill.ErrNoTransaction)
		_, err = inbox.ConsumeOnce(ctx, tx, "billing", "E1")
		equal(t, err, waybill.ErrNoTransaction)
	}
}

// unusableOnPostgres passes transactions in which a statement would fail, and so abort the caller's work.
func unusableOnPostgres(t *testing.T, s *store.Store) {
	tx := must(bun.NewDB(s.DB, pgdialect.New()).Begin())
	defer tx.Rollback()
	outbox, inbox := waybill.NewOutbox(s.Dialect, waybill.Options{}), waybill.NewInbox(s.Dialect)
	for _, wrapped := range []waybill.Executor{tx, &tx, struct{ bun.Tx }{tx}} {
		_, err := outbox.Append(ctx, wrapped, paid("bun"))
		isUnsupported(t, err, "pass its field Tx")
		_, err = inbox.ConsumeOnce(ctx, wrapped, "billing", "bun")
		isUnsupported(t, err, "pass its field Tx")
	}
	equal(t, must(outbox.Append(ctx, tx.Tx, paid("bun"))).Status, waybill.Inserted)
	equal(t, must(inbox.ConsumeOnce(ctx, tx.Tx, "billing", "bun")), true)
	check(t, tx.Rollback()) // It holds the lock on the aggregate.

	native := begin(t, open(t, "pgx", s.URL)).Executor
	_, err := waybill.NewOutbox(waybill.SQLite, waybill.Options{}).Append(ctx, native, paid("pgx"))
	isUnsupported(t, err, "the dialect is sqlite")
	equal(t, must(outbox.Append(ctx, native, paid("pgx"))).Status, waybill.Inserted)
}
