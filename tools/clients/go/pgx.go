package waybill

import (
	"context"
	"database/sql"
	"database/sql/driver"
)

// PgxTx is the part of pgx.Tx that this package uses. The type parameters stand for pgconn.CommandTag and pgx.Rows, so
// that a program without pgx does not depend on it.
type PgxTx[Tag, Rows any] interface {
	Exec(ctx context.Context, query string, args ...any) (Tag, error)
	Query(ctx context.Context, query string, args ...any) (Rows, error)
	// Commit is never called, but keeps a pool or a bare connection from being passed.
	Commit(ctx context.Context) error
}

// PgxRows is the part of pgx.Rows that this package uses.
type PgxRows interface {
	cursor
	Close()
}

// Pgx adapts a transaction of pgx v5:
//
//	outbox.Append(ctx, waybill.Pgx(tx), event)
//
// A module for Go before 1.21 must name the types: waybill.Pgx[pgconn.CommandTag, pgx.Rows](tx).
func Pgx[Tag interface{ RowsAffected() int64 }, Rows PgxRows](tx PgxTx[Tag, Rows]) Executor {
	if tx == nil {
		return nil
	}
	return pgxAdapter[Tag, Rows]{tx}
}

type pgxExecutor interface {
	Executor
	each(ctx context.Context, query string, width int, args []any, visit func(*row)) error
}

type pgxAdapter[Tag interface{ RowsAffected() int64 }, Rows PgxRows] struct{ tx PgxTx[Tag, Rows] }

func (p pgxAdapter[Tag, Rows]) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	tag, err := p.tx.Exec(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return driver.RowsAffected(tag.RowsAffected()), nil
}

func (p pgxAdapter[Tag, Rows]) each(ctx context.Context, query string, width int, args []any, visit func(*row)) error {
	rows, err := p.tx.Query(ctx, query, args...)
	if err != nil {
		return explain(err)
	}
	defer rows.Close()
	return readRows(rows, width, visit)
}
