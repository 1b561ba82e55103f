// Package waybill appends events to a Waybill outbox in the caller's transaction, and deduplicates them in a consumer.
// It only writes: the command `waybill relay` delivers. It works with database/sql and with pgx, and imports no driver.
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
	"errors"
	"fmt"
	"strconv"
)

// Version is the release of Waybill that this package belongs to.
const Version = "0.2.0"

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
}

// Outbox appends events. Get one from [NewOutbox]; it is safe for concurrent use and holds no connection.
type Outbox struct {
	dialect Dialect
	options Options

	clock, look, insert, find, findLatest, events statement
}

// NewOutbox returns an outbox for any database of that dialect.
func NewOutbox(dialect Dialect, options Options) *Outbox {
	options.Source = orElse(options.Source, "waybill")
	if options.MaxPayload <= 0 {
		options.MaxPayload = 1 << 20
	}
	named := dialect.statements()
	return &Outbox{
		dialect: dialect, options: options, clock: named["clock"], look: named["look"], insert: named["insert"],
		find: named["find"], findLatest: named["find_latest"], events: named["events"],
	}
}

// Prepare returns an outbox that reuses prepared statements, which is faster with drivers that keep none themselves:
// those for MySQL and SQLite. It takes only transactions of db. Call it once, at the start and outside a transaction,
// when the tables exist. The statements last until db is closed.
func (o *Outbox) Prepare(ctx context.Context, db *sql.DB) (*Outbox, error) {
	result := *o
	var err error
	if result.insert.prepared, err = db.PrepareContext(ctx, o.insert.text); err != nil {
		return nil, explain(err)
	}
	if o.dialect.isMySQL() {
		if result.look.prepared, err = db.PrepareContext(ctx, o.look.text); err != nil {
			result.insert.prepared.Close()
			return nil, explain(err)
		}
	}
	return &result, nil
}

// Append writes the event in the transaction tx, which it neither commits nor rolls back. A [Duplicate] or a [Conflict]
// is no error, and leaves the transaction usable.
//
// It returns an [*InvalidEventError] for an event that it refuses, [ErrNoTransaction], [ErrNoTables] or
// [ErrCharacterSet]. Other errors of the driver, such as a deadlock, are returned unchanged.
func (o *Outbox) Append(ctx context.Context, tx Executor, event Event) (Result, error) {
	r, fault := newRow(&event, &o.options)
	if fault != nil {
		return Result{}, fault.of(event.No)
	}
	if !isTransaction(tx) {
		return Result{}, ErrNoTransaction
	}
	if o.options.Trace != nil {
		r.addTrace(ctx, o.options.Trace)
	}
	if event.Delay != 0 || !event.NotBefore.IsZero() {
		clock, err := o.readClock(ctx, tx)
		if err != nil {
			return Result{}, err
		}
		r[colDue] = clock.due(&event)
	}
	// The row that holds the number can be purged before it is read, and then the number is free again.
	for round := 0; round < 3; round++ {
		inserted, stored, err := o.insertOrFind(ctx, tx, r)
		switch {
		case err != nil:
			return Result{}, err
		case inserted:
			return Result{Status: Inserted}, nil
		case len(stored) > 0:
			return compare(r, &stored[0]), nil
		}
	}
	return Result{}, errors.New("waybill: the table refuses the event as a duplicate, but has none with its number")
}

func (o *Outbox) insertOrFind(ctx context.Context, tx Executor, r *row) (inserted bool, stored []row, err error) {
	no, parameters, free := r[colNo], r.parameters(), true
	if o.dialect.isMySQL() {
		parameters = parameters[:columnCount]
		if free, err = o.isFree(ctx, tx, no); err != nil {
			return false, nil, err
		}
	}
	if free {
		inserted, err = o.insert.exec(ctx, tx, parameters...)
	}
	switch {
	case mysqlNumber(err) == mysqlDuplicateKey:
		stored, err = o.findLatest.query(ctx, tx, colHeaders+1, no)
	case err != nil:
		err = explainInsert(err, r)
	case !inserted:
		stored, err = o.find.query(ctx, tx, colHeaders+1, no, no)
	}
	return inserted, stored, err
}

func (o *Outbox) isFree(ctx context.Context, tx Executor, no string) (bool, error) {
	answer, err := o.look.queryOne(ctx, tx, 1, no, no)
	if err != nil {
		return false, err
	}
	if answer[0] != "free" && answer[0] != "taken" {
		return false, fmt.Errorf("%w, not %s; add charset=utf8mb4 to the DSN", ErrCharacterSet, answer[0])
	}
	return answer[0] == "free", nil
}

// Events lists the outbox table, oldest first and without the archive. It is meant for tests, as it reads every row.
// To see events that are not committed yet, pass their transaction.
func (o *Outbox) Events(ctx context.Context, db Executor) ([]StoredEvent, error) {
	clock, err := o.readClock(ctx, db)
	if err != nil {
		return nil, err
	}
	rows, err := o.events.query(ctx, db, columnCount)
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
