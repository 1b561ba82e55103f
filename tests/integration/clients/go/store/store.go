// Package store connects the agent and the tests to a store URL, with each driver in the way that its users would.
package store

import (
	"context"
	"database/sql"
	"net/url"
	"strings"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/mattn/go-sqlite3"
	_ "modernc.org/sqlite"
	"waybill"
)

// Drivers names the ways to connect to each kind of database.
var Drivers = map[string][]string{
	"sqlite":   {"sqlite3", "sqlite3 prepared", "modernc"},
	"mysql":    {"mysql", "mysql prepared", "mysql local interpolate"},
	"postgres": {"pgx stdlib", "pgx"},
}

// Store is an open database. Native is set for the driver "pgx" only.
type Store struct {
	URL     string
	Dialect waybill.Dialect
	DB      *sql.DB
	Native  *pgx.Conn
}

// Open connects. The options are added to the DSN of MySQL.
func Open(ctx context.Context, driver, storeURL string, options ...string) (*Store, error) {
	s := &Store{URL: storeURL}
	var err error
	switch scheme, path, _ := strings.Cut(storeURL, ":"); scheme {
	case "sqlite":
		s.Dialect = waybill.SQLite
		name := "sqlite3"
		if driver == "modernc" {
			name = "sqlite"
		}
		s.DB, err = waybill.OpenSQLite(name, path)
	case "mysql":
		if strings.Contains(driver, "local") {
			options = append(options, "loc=Local", "parseTime=true", "interpolateParams=true", "clientFoundRows=true")
		}
		err = s.openMySQL(ctx, options)
	default:
		s.Dialect = waybill.Postgres
		if s.DB, err = sql.Open("pgx", storeURL); err == nil && driver == "pgx" {
			s.Native, err = pgx.Connect(ctx, storeURL)
		}
	}
	return s, err
}

func (s *Store) openMySQL(ctx context.Context, options []string) error {
	parts, err := url.Parse(s.URL)
	if err != nil {
		return err
	}
	password, _ := parts.User.Password()
	dsn := parts.User.Username() + ":" + password + "@tcp(" + parts.Host + ")" + parts.Path
	if s.DB, err = sql.Open("mysql", dsn+"?"+strings.Join(options, "&")); err != nil {
		return err
	}
	var version string
	err = s.DB.QueryRowContext(ctx, "SELECT VERSION()").Scan(&version)
	if s.Dialect = waybill.MySQL; strings.Contains(version, "MariaDB") {
		s.Dialect = waybill.MariaDB
	}
	return err
}

// Close ends all connections.
func (s *Store) Close() {
	s.DB.Close()
	if s.Native != nil {
		s.Native.Close(context.Background())
	}
}

// Tx is a transaction of either interface.
type Tx struct {
	Executor         waybill.Executor
	Commit, Rollback func() error
}

// Begin starts a transaction.
func (s *Store) Begin(ctx context.Context) (*Tx, error) { return s.BeginAt(ctx, sql.LevelDefault) }

// BeginAt starts a transaction, whose level holds for all drivers but "pgx".
func (s *Store) BeginAt(ctx context.Context, level sql.IsolationLevel) (*Tx, error) {
	if s.Native == nil {
		tx, err := s.DB.BeginTx(ctx, &sql.TxOptions{Isolation: level})
		return &Tx{tx, tx.Commit, tx.Rollback}, err
	}
	tx, err := s.Native.Begin(ctx)
	return &Tx{
		Executor: waybill.Pgx[pgconn.CommandTag, pgx.Rows](tx),
		Commit:   func() error { return tx.Commit(ctx) },
		Rollback: func() error { return tx.Rollback(ctx) },
	}, err
}
