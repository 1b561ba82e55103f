// Package waybill appends events to a Waybill outbox in the caller's transaction, and verifies and deduplicates them in
// a consumer. The command `waybill relay` delivers. The package works with database/sql and pgx, and imports no driver.
//
//	outbox := waybill.NewOutbox(waybill.Postgres, waybill.Options{Source: "shop"})
//	result, err := outbox.Append(ctx, tx, waybill.Event{
//		No: "paid-17", AggregateType: "ORDER", AggregateID: 17, Type: "ORDER_PAID", Payload: payment,
//	})
package waybill

import (
	"context"
	"database/sql"
	"encoding/json"
	"strconv"
	"sync/atomic"
)

// Version is the release of Waybill that this package belongs to.
const Version = "0.6.0"

// Options configure an [Outbox]. The zero value of each field means its default.
type Options struct {
	// Source names the producer of events that name none. It defaults to "waybill".
	Source string
	// MaxPayload is the largest payload in bytes, 1 MiB by default. Keep it within the relay's max_payload.
	MaxPayload int
	// Trace writes the trace context of ctx into the carrier. By default none is recorded. For OpenTelemetry:
	//
	//	func(ctx context.Context, c waybill.Carrier) { propagation.TraceContext{}.Inject(ctx, c) }
	Trace func(ctx context.Context, carrier Carrier)
	// NewID returns the id for an event that has none. Set it if other code writes ids of its own to the table, such as
	// Snowflake ids. By default the database assigns ids.
	NewID func() int64
	// NewNo returns the number for an event that has none, as [UUIDv7] does. By default such an event is refused.
	NewNo func() string
	// DisableLockAggregates declines the lock that Append takes on its aggregates until the transaction ends. Without
	// that lock, or one of your own, the events of an aggregate may be delivered against the order of their commits.
	DisableLockAggregates bool
}

// Outbox appends events. Get one from [NewOutbox]; it is safe for concurrent use and holds no connection.
type Outbox struct {
	dialect Dialect
	options Options
	named   map[string]statement

	hasMetRounding *atomic.Bool
}

// NewOutbox returns an outbox for any database of that dialect.
func NewOutbox(dialect Dialect, options Options) *Outbox {
	options.Source = orElse(options.Source, "waybill")
	if options.MaxPayload <= 0 {
		options.MaxPayload = 1 << 20
	}
	return &Outbox{dialect, options, dialect.statements(), new(atomic.Bool)}
}

// Prepare returns an outbox that reuses prepared statements, which is faster with drivers that keep none themselves:
// those for MySQL and SQLite. It takes only transactions of db. Call it once, at the start and outside a transaction,
// when the tables exist. The statements last until db is closed.
func (o *Outbox) Prepare(ctx context.Context, db *sql.DB) (*Outbox, error) {
	result := *o
	result.named = o.dialect.statements()
	names := []string{"insert"}
	if o.dialect.isMySQL() {
		names = append(names, "look")
		if !o.options.DisableLockAggregates {
			names = append(names, "lock")
		}
	} else if o.dialect == Postgres && !o.options.DisableLockAggregates {
		names = []string{"lock_and_insert"}
	}
	for i, name := range names {
		s := result.named[name]
		var err error
		if s.prepared, err = db.PrepareContext(ctx, s.text); err != nil {
			for _, earlier := range names[:i] {
				result.named[earlier].prepared.Close()
			}
			return nil, explain(err)
		}
		result.named[name] = s
	}
	return &result, nil
}

// Append writes the event in the transaction tx, which it neither commits nor rolls back. A repeat of a stored event is
// no error. If another event has the number, it returns an [*EventConflictError], and the transaction is still usable.
// By default it waits for any other transaction that has appended to the same aggregate.
//
// It also returns an [*InvalidEventError] for an event that it refuses, [ErrNoTransaction],
// [ErrUnsupportedTransaction], [ErrNoTables] or [ErrCharacterSet]. Other errors of the driver, such as a deadlock or an
// id that another event has, are returned unchanged.
func (o *Outbox) Append(ctx context.Context, tx Executor, event Event) (Result, error) {
	results, err := o.AppendAll(ctx, tx, []Event{event})
	if err != nil {
		return Result{}, err
	}
	return results[0], nil
}

// AppendAll appends the events in their order, and answers for each as [Outbox.Append] would. It writes up to 1,000
// events or 1 MiB with one INSERT.
//
// It validates all events before it writes any, and returns the first conflict when all other events are written.
// After an error from the database, roll back: a part may be written.
func (o *Outbox) AppendAll(ctx context.Context, tx Executor, events []Event) ([]Result, error) {
	rows := make([]row, len(events))
	for i := range events {
		if fault := rows[i].fill(&events[i], &o.options); fault != nil {
			return nil, fault.of(rows[i][colNo])
		}
	}
	if err := o.dialect.checkTransaction(tx); err != nil {
		return nil, err
	}
	if err := checkQuerier(tx); err != nil {
		return nil, err
	}
	toLock, err := o.lock(ctx, tx, rows)
	if err != nil {
		return nil, err
	}
	store, err := o.complete(ctx, tx, events, rows)
	if err != nil {
		return nil, err
	}
	w := writer{o, tx, make(map[string]*row, len(rows)), toLock}
	if err := w.writeAll(ctx, rows); err != nil {
		return nil, err
	}
	results := make([]Result, len(rows))
	for i := range rows {
		if holder := w.holders[rows[i][colNo]]; holder == &rows[i] {
			results[i].Status = Inserted
			// Later events of the list are compared with what the table now holds.
			if len(w.holders) < len(rows) {
				w.holders[rows[i][colNo]] = holder.asFound(store)
			}
		} else if results[i].Status, err = compare(&rows[i], holder, !events[i].NotBefore.IsZero()); err != nil {
			return nil, err
		}
		if events[i].No == "" {
			results[i].No = rows[i][colNo]
		}
	}
	return results, nil
}

// complete adds to valid rows what depends on the moment of writing: ids, the trace and due times. It returns the
// clock if it has read it.
func (o *Outbox) complete(ctx context.Context, tx Executor, events []Event, rows []row) (store clock, err error) {
	for i := range rows {
		if !rows[i].hasID() && o.options.NewID != nil {
			if fault := rows[i].setID(o.options.NewID()); fault != nil {
				return store, fault.of(rows[i][colNo])
			}
		}
		if o.options.Trace != nil {
			rows[i].addTrace(ctx, o.options.Trace)
		}
	}
	for i := range events {
		if events[i].Delay == 0 && events[i].NotBefore.IsZero() {
			continue
		}
		if store.zone == nil {
			if store, err = o.readClock(ctx, tx); err != nil {
				return store, err
			}
		}
		rows[i][colDue] = store.due(&events[i])
	}
	if o.dialect.isMySQL() {
		err = o.warnOfRounding(ctx, tx, rows)
	}
	return store, err
}

// Events lists the outbox table, by id and without the archive. It is meant for tests, as it reads every row.
// To see events that are not committed yet, pass their transaction.
func (o *Outbox) Events(ctx context.Context, db Executor) ([]StoredEvent, error) {
	if err := checkQuerier(db); err != nil {
		return nil, err
	}
	clock, err := o.readClock(ctx, db)
	if err != nil {
		return nil, err
	}
	rows, err := o.named["events"].query(ctx, db, columnCount)
	if err != nil {
		return nil, err
	}
	events := make([]StoredEvent, len(rows))
	for i, r := range rows {
		event := StoredEvent{
			No: r[colNo], AggregateType: r[colAggregateType], AggregateID: r[colAggregateID], Type: r[colType],
			Source: r[colSource], Channel: r[colChannel], Topic: r[colTopic], RoutingKey: r[colRoutingKey],
			TraceID: r[colTraceID], Remark: r[colRemark], Payload: json.RawMessage(r[colPayload]),
		}
		// These columns are integers, so only NULL fails to parse.
		event.Version, _ = strconv.Atoi(r[colVersion])
		event.MaxAttempts, _ = strconv.Atoi(r[colMaxAttempts])
		if due, err := strconv.ParseInt(r[colDue], 10, 64); err == nil {
			event.NotBefore = clock.instant(due)
		}
		if r[colHeaders] != "" {
			event.Headers = json.RawMessage(r[colHeaders])
		}
		events[i] = event
	}
	return events, nil
}
