package waybill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// InboxHandler is a handler that runs in one transaction with the inbox, for [Handlers.HandleOnce].
type InboxHandler struct {
	name   string
	handle Handler
	fault  error
}

// WithInbox gives each event a transaction of db, which first records the event in the inbox under the consumer's name.
// The handler is skipped if the record is there already. It must neither commit nor roll back.
func WithInbox(consumer string, dialect Dialect, db *sql.DB,
	handler func(ctx context.Context, tx *sql.Tx, event HandlerEvent) error,
) InboxHandler {
	inbox := NewInbox(dialect)
	return newInboxHandler(consumer, db != nil && handler != nil, func(ctx context.Context, event HandlerEvent) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if err := inbox.once(ctx, tx, consumer, event.No, func() error { return handler(ctx, tx, event) }); err != nil {
			return err
		}
		return tx.Commit()
	})
}

// PgxPool is the part of *pgxpool.Pool that this package uses.
type PgxPool[Tx any] interface {
	Begin(ctx context.Context) (Tx, error)
	// Close is never called, but keeps a connection or a transaction from being passed, which handlers cannot share.
	Close()
}

// WithPgxInbox is [WithInbox] for a pool of pgx v5. A module for Go before 1.21 must name the types:
// waybill.WithPgxInbox[pgconn.CommandTag, pgx.Rows, pgx.Tx].
func WithPgxInbox[Tag interface{ RowsAffected() int64 }, Rows PgxRows, Tx interface {
	PgxTx[Tag, Rows]
	Rollback(ctx context.Context) error
}](consumer string, pool PgxPool[Tx], handler func(ctx context.Context, tx Tx, event HandlerEvent) error) InboxHandler {
	inbox := NewInbox(Postgres)
	return newInboxHandler(consumer, pool != nil && handler != nil, func(ctx context.Context, event HandlerEvent) error {
		tx, err := pool.Begin(ctx)
		if err != nil {
			return err
		}
		defer tx.Rollback(ctx) // If the context has ended, pgx closes the connection instead.
		work := func() error { return handler(ctx, tx, event) }
		if err := inbox.once(ctx, Pgx[Tag, Rows](tx), consumer, event.No, work); err != nil {
			return err
		}
		return tx.Commit(ctx)
	})
}

func newInboxHandler(consumer string, isComplete bool, handle Handler) InboxHandler {
	if fault := consumerColumn.check(consumer); fault != nil {
		return InboxHandler{fault: errors.New(fault.Reason)}
	}
	if !isComplete {
		return InboxHandler{fault: errors.New("an inbox needs a database and a function")}
	}
	return InboxHandler{name: consumer, handle: handle}
}

// once returns nil if the transaction is fit to commit.
func (i *Inbox) once(ctx context.Context, tx Executor, consumer, eventNo string, work func() error) error {
	if isNew, err := i.ConsumeOnce(ctx, tx, consumer, eventNo); err != nil || !isNew {
		return err
	}
	// COMMIT reports no error for a transaction that MySQL has rolled back at a deadlock. Releasing a savepoint does,
	// on every database, and also when another transaction has begun since.
	if _, err := tx.ExecContext(ctx, "SAVEPOINT waybill_handler"); err != nil {
		return err
	}
	if err := work(); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "RELEASE SAVEPOINT waybill_handler"); err != nil {
		return fmt.Errorf("the handler returned nil, but its transaction had failed or ended: %w", err)
	}
	return nil
}

// inboxNames refuses a name that two handlers of one type share. The relay refuses one that two tables share.
func inboxNames(registered []registration) (names []string, err error) {
	for i, r := range registered {
		if r.inbox == "" {
			continue
		}
		for _, earlier := range registered[:i] {
			if earlier.inbox == r.inbox && earlier.eventType == r.eventType {
				return nil, fmt.Errorf("waybill: two handlers of the type '%s' have the inbox name '%s', "+
					"so one would hide events from the other", r.eventType, r.inbox)
			}
		}
		names = append(names, r.inbox)
	}
	return names, nil
}
