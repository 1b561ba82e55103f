package waybilltests

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/mattn/go-sqlite3"
	"waybill"
)

func TestEveryConnectionGetsTheSettings(t *testing.T) {
	for options, timeout := range map[string]string{"": "5000", "?_busy_timeout=70&_sync=off": "70"} {
		db := must(waybill.OpenSQLite("sqlite3", filepath.Join(t.TempDir(), "a.db")+options))
		defer db.Close()
		for i := 0; i < 2; i++ {
			conn := must(db.Conn(ctx))
			defer conn.Close()
			for pragma, wanted := range map[string]string{
				"journal_mode": "wal", "synchronous": "2", "wal_autocheckpoint": "0", "busy_timeout": timeout,
			} {
				var found string
				check(t, conn.QueryRowContext(ctx, "PRAGMA "+pragma).Scan(&found))
				equal(t, pragma+" "+found, pragma+" "+wanted)
			}
		}
	}
}

func TestBeginTakesTheWriteLock(t *testing.T) {
	s := open(t, "sqlite3", "sqlite:"+filepath.Join(t.TempDir(), "a.db")+"?_busy_timeout=0")
	begin(t, s)
	_, err := s.DB.Begin()
	var busy sqlite3.Error
	equal(t, errors.As(err, &busy) && busy.Code == sqlite3.ErrBusy, true)
}

func TestGoroutinesShareAPreparedOutbox(t *testing.T) {
	s := open(t, "sqlite3", newSQLite(t).URL+"?_busy_timeout=300000")
	outbox := must(waybill.NewOutbox(s.Dialect, waybill.Options{}).Prepare(ctx, s.DB))
	var writers sync.WaitGroup
	for writer := 0; writer < 4; writer++ {
		writers.Add(1)
		go func() {
			defer writers.Done()
			for i := 0; i < 5; i++ {
				tx := must(s.DB.Begin())
				must(outbox.Append(ctx, tx, paid(fmt.Sprint("E", i))))
				must(0, tx.Commit())
			}
		}()
	}
	writers.Wait()
	equal(t, len(must(outbox.Events(ctx, s.DB))), 5)
}

func TestIsTableKnowsEveryTable(t *testing.T) {
	rows := must(newSQLite(t).DB.Query("SELECT name FROM sqlite_master WHERE type = 'table'"))
	for rows.Next() {
		var name string
		check(t, rows.Scan(&name))
		equal(t, waybill.IsTable(name), name != "sqlite_sequence")
	}
	check(t, rows.Err())
}

func TestAMissingTableWrapsTheDriversError(t *testing.T) {
	s := open(t, "sqlite3", "sqlite:"+filepath.Join(t.TempDir(), "a.db"))
	_, err := waybill.NewInbox(s.Dialect).ConsumeOnce(ctx, begin(t, s).Executor, "billing", "E1")
	equal(t, errors.Is(err, waybill.ErrNoTables) && errors.As(err, new(sqlite3.Error)), true)
}
