package waybill

import (
	"context"
	"database/sql"
	"fmt"
)

// Executor is a transaction or a database that runs statements: a *sql.Tx or *sql.DB, their counterparts in sqlx,
// Statement.ConnPool of GORM, or the result of [Pgx]. A wrapper of your own also needs QueryContext, and counts as a
// transaction if it has Commit and Rollback, all three as in [sql.Tx].
type Executor interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// These are the further abilities of an Executor.
type (
	sqlTransaction interface {
		Commit() error
		Rollback() error
	}
	sqlQuerier interface {
		QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	}
	sqlBinder interface {
		StmtContext(ctx context.Context, prepared *sql.Stmt) *sql.Stmt
	}
)

func isTransaction(tx Executor) bool {
	switch tx.(type) {
	case sqlTransaction, pgxExecutor:
		return true
	}
	return false
}

// cursor is what the rows of database/sql and pgx have in common.
type cursor interface {
	Next() bool
	Scan(targets ...any) error
	Err() error
}

type statement struct {
	text     string
	prepared *sql.Stmt // It is nil except in the result of Outbox.Prepare.
}

// exec reports whether the statement changed a row.
func (s statement) exec(ctx context.Context, tx Executor, args ...any) (bool, error) {
	var result sql.Result
	var err error
	if binder, ok := tx.(sqlBinder); ok && s.prepared != nil {
		result, err = binder.StmtContext(ctx, s.prepared).ExecContext(ctx, args...)
	} else {
		result, err = tx.ExecContext(ctx, s.text, args...)
	}
	if err != nil {
		return false, explain(err)
	}
	count, err := result.RowsAffected()
	return count > 0, err
}

// query returns the rows of a statement that has `width` columns.
func (s statement) query(ctx context.Context, db Executor, width int, args ...any) ([]row, error) {
	if native, ok := db.(pgxExecutor); ok {
		return native.query(ctx, s.text, width, args)
	}
	var rows *sql.Rows
	var err error
	if binder, ok := db.(sqlBinder); ok && s.prepared != nil {
		rows, err = binder.StmtContext(ctx, s.prepared).QueryContext(ctx, args...)
	} else if querier, ok := db.(sqlQuerier); ok {
		rows, err = querier.QueryContext(ctx, s.text, args...)
	} else {
		err = fmt.Errorf("waybill: %T has no method QueryContext like that of *sql.Tx", db)
	}
	if err != nil {
		return nil, explain(err)
	}
	defer rows.Close()
	return readRows(rows, width)
}

func readRows(rows cursor, width int) ([]row, error) {
	texts := make([]sql.NullString, width)
	targets := make([]any, width)
	for i := range texts {
		targets[i] = &texts[i]
	}
	var all []row
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		var r row
		for i, text := range texts {
			r[i] = text.String
		}
		all = append(all, r)
	}
	return all, explain(rows.Err())
}

// queryOne is for the statements that always answer with one row.
func (s statement) queryOne(ctx context.Context, db Executor, width int, args ...any) (*row, error) {
	rows, err := s.query(ctx, db, width, args...)
	if err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		return nil, sql.ErrNoRows
	}
	return &rows[0], nil
}
