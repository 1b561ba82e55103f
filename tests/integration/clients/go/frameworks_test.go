package waybilltests

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jmoiron/sqlx"
	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
	"waybill"
)

func TestGORM(t *testing.T) {
	for _, prepare := range []bool{false, true} {
		s, outbox := newSQLite(t), waybill.NewOutbox(waybill.SQLite, waybill.Options{})
		db := must(gorm.Open(sqlite.Dialector{Conn: s.DB}, &gorm.Config{PrepareStmt: prepare}))
		for i, outbox := range []*waybill.Outbox{outbox, must(outbox.Prepare(ctx, s.DB))} {
			event, undo := paid(fmt.Sprint("E", i)), errors.New("undo")
			var found []waybill.Status
			for _, outcome := range []error{undo, nil, nil} {
				equal(t, outcome, db.Transaction(func(tx *gorm.DB) error {
					found = append(found, must(outbox.Append(ctx, tx.Statement.ConnPool, event)).Status)
					return outcome
				}))
			}
			equal(t, found, []waybill.Status{waybill.Inserted, waybill.Inserted, waybill.Duplicate})
			check(t, db.Transaction(func(tx *gorm.DB) error {
				results, err := outbox.AppendAll(ctx, tx.Statement.ConnPool, []waybill.Event{event, paid(event.No + "b")})
				equal(t, results, []waybill.Result{{Status: waybill.Duplicate}, {Status: waybill.Inserted}})
				return err
			}))
			_, err := outbox.Append(ctx, db.Statement.ConnPool, event)
			equal(t, err, waybill.ErrNoTransaction)
		}
	}
}

func TestSqlx(t *testing.T) {
	db, outbox := sqlx.NewDb(newSQLite(t).DB, "sqlite3"), waybill.NewOutbox(waybill.SQLite, waybill.Options{})
	tx := db.MustBegin()
	equal(t, must(outbox.Append(ctx, tx, paid("E1"))).Status, waybill.Inserted)
	equal(t, len(must(outbox.Events(ctx, tx))), 1)
	check(t, tx.Rollback())
	equal(t, len(must(outbox.Events(ctx, db))), 0)

	conn := must(db.Conn(ctx))
	defer conn.Close()
	for _, outside := range []waybill.Executor{db, conn, nil} {
		_, err := outbox.Append(ctx, outside, paid("E1"))
		equal(t, err, waybill.ErrNoTransaction)
	}
}
