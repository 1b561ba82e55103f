package waybill

import (
	"context"
	"database/sql"
	"fmt"
	"reflect"
)

// Executor is a transaction or a database that runs statements: a *sql.Tx or *sql.DB, their counterparts in sqlx,
// Statement.ConnPool of GORM, or the result of [Pgx]. A wrapper of your own also needs QueryContext, and counts as a
// transaction if it has Commit and Rollback, all three as in [sql.Tx].
type Executor interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// The further abilities of an Executor.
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

// checkTransaction runs no statement, so the caller's transaction is as it was after a refusal.
func (d Dialect) checkTransaction(tx Executor) error {
	value := reflect.ValueOf(tx)
	if value.Kind() == reflect.Pointer && value.IsNil() {
		return ErrNoTransaction
	}
	switch tx.(type) {
	case *sql.Tx:
		return nil
	case pgxExecutor:
		if d != Postgres {
			return unsupported(tx, "is PostgreSQL's, but the dialect is "+string(d))
		}
		return nil
	case sqlTransaction:
		if d == Postgres && isBun(value.Type()) {
			return unsupported(tx, "drops the parameters $1, $2 and so on; pass its field Tx")
		}
		return nil
	}
	return ErrNoTransaction
}

// isBun recognises bun.Tx, and what embeds it, by a method whose result belongs to that package.
func isBun(wrapper reflect.Type) bool {
	method, ok := wrapper.MethodByName("NewRaw")
	return ok && method.Type.NumOut() == 1 && method.Type.Out(0).String() == "*bun.RawQuery"
}

// checkQuerier refuses a wrapper that would insert new events, and fail only at the first duplicate.
func checkQuerier(db Executor) error {
	switch db.(type) {
	case sqlQuerier, pgxExecutor:
		return nil
	}
	return unsupported(db, "has no method QueryContext like that of *sql.Tx; add it, or pass the *sql.Tx")
}

func unsupported(tx Executor, reason string) error {
	return fmt.Errorf("%w: %T %s", ErrUnsupportedTransaction, tx, reason)
}

// cursor is what the rows of database/sql and pgx have in common.
type cursor interface {
	Next() bool
	Scan(targets ...any) error
	Err() error
}

type statement struct {
	template string    // as in statements.txt
	text     string    // for one event
	prepared *sql.Stmt // nil except in the result of Outbox.Prepare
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

// each visits the rows of a statement that has `width` columns. The executor has passed checkQuerier.
func (s statement) each(ctx context.Context, db Executor, width int, args []any, visit func(*row)) error {
	if native, ok := db.(pgxExecutor); ok {
		return native.each(ctx, s.text, width, args, visit)
	}
	var rows *sql.Rows
	var err error
	if binder, ok := db.(sqlBinder); ok && s.prepared != nil {
		rows, err = binder.StmtContext(ctx, s.prepared).QueryContext(ctx, args...)
	} else {
		rows, err = db.(sqlQuerier).QueryContext(ctx, s.text, args...)
	}
	if err != nil {
		return explain(err)
	}
	defer rows.Close()
	return readRows(rows, width, visit)
}

// readRows passes the same row to each visit.
func readRows(rows cursor, width int, visit func(*row)) error {
	var r row
	texts := make([]sql.NullString, width)
	targets := make([]any, width)
	for i := range texts {
		targets[i] = &texts[i]
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return err
		}
		for i, text := range texts {
			r[i] = text.String
		}
		visit(&r)
	}
	return explain(rows.Err())
}

func (s statement) query(ctx context.Context, db Executor, width int, args ...any) (all []row, err error) {
	err = s.each(ctx, db, width, args, func(r *row) { all = append(all, *r) })
	return all, err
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
