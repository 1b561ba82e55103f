package waybilltests

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"waybill"
	"waybilltests/store"
)

var ctx = context.Background()

// must panics, which fails the run with the error and its place.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t *testing.T, found, wanted T) {
	t.Helper()
	if !reflect.DeepEqual(found, wanted) {
		t.Errorf("found %+v, wanted %+v", found, wanted)
	}
}

func variable(t *testing.T, name string) string {
	t.Helper()
	if os.Getenv(name) == "" {
		t.Fatalf("%s is not set; tools/test sets it", name)
	}
	return os.Getenv(name)
}

func run(t *testing.T, folder string, command ...string) string {
	t.Helper()
	var complaints strings.Builder
	process := exec.Command(command[0], command[1:]...)
	process.Dir, process.Stderr = folder, &complaints
	output, err := process.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", command, err, output, &complaints)
	}
	return strings.TrimSpace(string(output))
}

func paid(no string) waybill.Event {
	return waybill.Event{No: no, AggregateType: "ORDER", AggregateID: 17, Type: "ORDER_PAID", Payload: struct{}{}}
}

func open(t *testing.T, driver, storeURL string, options ...string) *store.Store {
	s := must(store.Open(ctx, driver, storeURL, options...))
	t.Cleanup(s.Close)
	return s
}

func begin(t *testing.T, s *store.Store) *store.Tx {
	tx := must(s.Begin(ctx))
	t.Cleanup(func() { _ = tx.Rollback() })
	return tx
}

func newSQLite(t *testing.T) *store.Store {
	s := open(t, "sqlite3", "sqlite:"+filepath.Join(t.TempDir(), "orders.db"))
	tx := begin(t, s)
	check(t, s.Dialect.CreateTables(ctx, tx.Executor))
	check(t, tx.Commit())
	return s
}

// onServers runs the test on a new database with Waybill's tables, on each server.
func onServers(t *testing.T, test func(t *testing.T, s *store.Store)) {
	servers := append(strings.Fields(variable(t, "WAYBILL_TEST_MYSQL")), variable(t, "WAYBILL_TEST_POSTGRES"))
	for _, server := range servers {
		admin, address := open(t, "", server), must(url.Parse(server))
		t.Run(string(admin.Dialect), func(t *testing.T) {
			name := fmt.Sprintf("waybill_go_%d_%d", os.Getpid(), time.Now().UnixNano())
			drop := "DROP DATABASE " + name
			if admin.Dialect == waybill.Postgres {
				drop += " WITH (FORCE)" // The server may not have seen the connections end yet.
			}
			must(admin.DB.Exec("CREATE DATABASE " + name))
			t.Cleanup(func() { must(admin.DB.Exec(drop)) })
			address.Path = "/" + name
			s := open(t, "", address.String())
			check(t, s.Dialect.CreateTables(ctx, s.DB))
			test(t, s)
		})
	}
}

// stored appends the event to an SQLite store, reads it back, and rolls back.
func stored(ctx context.Context, s *store.Store, o waybill.Options, event waybill.Event) (waybill.StoredEvent, error) {
	tx := must(s.Begin(ctx))
	defer tx.Rollback()
	outbox := waybill.NewOutbox(s.Dialect, o)
	if _, err := outbox.Append(ctx, tx.Executor, event); err != nil {
		return waybill.StoredEvent{}, err
	}
	return must(outbox.Events(ctx, tx.Executor))[0], nil
}
