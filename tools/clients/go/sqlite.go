package waybill

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"strings"
)

// OpenSQLite is [sql.Open] with the settings that every program needs when it shares a file with Waybill. Each
// connection of the pool gets WAL mode, synchronous FULL, no automatic checkpoints, and a busy timeout of 5 seconds
// unless the DSN sets one. Transactions begin with BEGIN IMMEDIATE unless the DSN has a _txlock of its own.
func OpenSQLite(driverName, dsn string) (*sql.DB, error) {
	// Opening connects to nothing, and is the only way to find a driver by its name.
	probe, err := sql.Open(driverName, dsn)
	if err != nil {
		return nil, err
	}
	defer probe.Close()

	pragmas := []string{"journal_mode = WAL", "synchronous = FULL", "wal_autocheckpoint = 0"}
	path, options, _ := strings.Cut(dsn, "?")
	if !strings.Contains(options, "_timeout") {
		// The timeout comes first, because the change to WAL mode may have to wait for a lock.
		pragmas = append([]string{"busy_timeout = 5000"}, pragmas...)
	}
	if !strings.Contains(options, "_txlock=") {
		options = strings.TrimPrefix(options+"&_txlock=immediate", "&")
	}
	return sql.OpenDB(sqliteConnector{probe.Driver(), path + "?" + options, pragmas}), nil
}

// sqliteConnector exists because a PRAGMA that is run on a *sql.DB reaches only one connection of the pool.
type sqliteConnector struct {
	driver  driver.Driver
	dsn     string
	pragmas []string
}

func (c sqliteConnector) Driver() driver.Driver { return c.driver }

func (c sqliteConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.driver.Open(c.dsn)
	if err != nil {
		return nil, err
	}
	execer, ok := conn.(driver.ExecerContext)
	if !ok {
		err = fmt.Errorf("waybill: %T has no method ExecContext to apply SQLite's settings with", conn)
	}
	for i := 0; i < len(c.pragmas) && err == nil; i++ {
		_, err = execer.ExecContext(ctx, "PRAGMA "+c.pragmas[i], nil)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
