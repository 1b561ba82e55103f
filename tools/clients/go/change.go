package waybill

import (
	"context"
	"strconv"
	"time"
)

// ChangeResult is the answer of [Outbox.Cancel] and [Outbox.Reschedule].
type ChangeResult string

const (
	// Done means that once the transaction commits, nobody gets the event at its old time.
	Done ChangeResult = "done"
	// TooLate means that the event does not wait for its time any more, and is unchanged.
	TooLate ChangeResult = "too_late"
	// Unknown means that no event has the number.
	Unknown ChangeResult = "unknown"
)

// Cancel cancels an event that is not due yet, in the transaction tx. Cancelling it again is [Done] too.
//
// It returns an [*InvalidEventError], [ErrNoTransaction], [ErrUnsupportedTransaction], [ErrNoTables], or the driver's
// error unchanged.
func (o *Outbox) Cancel(ctx context.Context, tx Executor, eventNo string) (ChangeResult, error) {
	return o.change(ctx, tx, eventNo, nil)
}

// Reschedule moves an event that is not due yet to another instant, in the transaction tx. It refuses the zero time,
// and its other errors are those of [Outbox.Cancel].
func (o *Outbox) Reschedule(
	ctx context.Context, tx Executor, eventNo string, notBefore time.Time,
) (ChangeResult, error) {
	if fault := checkInstant(notBefore); fault != nil {
		return "", fault.of(eventNo)
	}
	return o.change(ctx, tx, eventNo, &Event{NotBefore: notBefore})
}

// RescheduleIn is [Outbox.Reschedule] with a delay, which counts from the database's present time.
func (o *Outbox) RescheduleIn(
	ctx context.Context, tx Executor, eventNo string, delay time.Duration,
) (ChangeResult, error) {
	return o.change(ctx, tx, eventNo, &Event{Delay: delay})
}

// change gives the event the due time of `when`, or cancels it if that is nil. tools/clients/README.md has the steps.
func (o *Outbox) change(ctx context.Context, tx Executor, eventNo string, when *Event) (ChangeResult, error) {
	if fault := columns[colNo].check(eventNo); fault != nil {
		return "", fault.of(eventNo)
	}
	if err := o.dialect.checkTransaction(tx); err != nil {
		return "", err
	}
	if err := checkQuerier(tx); err != nil {
		return "", err
	}
	change := o.changeByNumber
	if o.dialect.isMySQL() {
		change = o.changeByID
	}
	state, err := change(ctx, tx, eventNo, when)
	switch {
	case err != nil:
		return "", err
	case state != "cancelled":
		return state, nil
	case when == nil:
		return Done, nil
	}
	return TooLate, nil
}

func (o *Outbox) changeByNumber(ctx context.Context, tx Executor, eventNo string, when *Event) (ChangeResult, error) {
	name, values := "cancel", []any{eventNo}
	if when != nil {
		store, err := o.readClock(ctx, tx)
		if err != nil {
			return "", err
		}
		name, values = "reschedule", []any{store.due(when), eventNo}
	}
	if isChanged, err := o.named[name].exec(ctx, tx, values...); err != nil || isChanged {
		return Done, err
	}
	found, err := o.named["why_unchanged"].query(ctx, tx, 1, eventNo, eventNo)
	return firstState(found), err
}

// changeByID is for MySQL, where an UPDATE by a number that is missing would lock a gap.
func (o *Outbox) changeByID(ctx context.Context, tx Executor, eventNo string, when *Event) (ChangeResult, error) {
	found, err := o.named["why_unchanged"].query(ctx, tx, 2, eventNo, eventNo)
	if err != nil || len(found) == 0 || found[0][1] == "" {
		return firstState(found), err
	}
	store, err := o.readClock(ctx, tx)
	if err != nil {
		return "", err
	}
	_, seconds := store.now.In(store.zone).Zone()
	id, offset := found[0][1], strconv.FormatInt(int64(seconds)*1e6, 10)
	var due any
	name, values := "cancel", []any{offset, id, eventNo, offset}
	if when != nil {
		due = store.due(when)
		name, values = "reschedule", []any{offset, due, id, eventNo, offset}
	}
	if isChanged, err := o.named[name].exec(ctx, tx, values...); err != nil || isChanged {
		return Done, err
	}
	latest, err := o.named["why_unchanged_latest"].query(ctx, tx, 1, offset, due, id)
	return firstState(append(latest, found...)), err
}

func firstState(rows []row) ChangeResult {
	if len(rows) == 0 {
		return Unknown
	}
	return ChangeResult(rows[0][0])
}
