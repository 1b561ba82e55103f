package waybill

import "context"

var consumerColumn = column{"consumer", 64, true}

// Inbox records which events a consumer has handled. Get one from [NewInbox]; it is safe for concurrent use.
type Inbox struct {
	dialect Dialect
	consume statement
}

// NewInbox returns an inbox for any database of that dialect.
func NewInbox(dialect Dialect) *Inbox { return &Inbox{dialect, dialect.statements()["consume"]} }

// ConsumeOnce records the event's number in the transaction tx, and reports whether it is new to that consumer. Do the
// work in the same transaction, and only if it is. The consumer and the number have 1 to 64 characters each.
//
// It returns an [*InvalidEventError], [ErrNoTransaction], [ErrUnsupportedTransaction], [ErrNoTables], or the driver's
// error unchanged.
func (i *Inbox) ConsumeOnce(ctx context.Context, tx Executor, consumer, eventNo string) (bool, error) {
	if fault := consumerColumn.check(consumer); fault != nil {
		return false, fault.of(eventNo)
	}
	if fault := columns[colNo].check(eventNo); fault != nil {
		return false, fault.of(eventNo)
	}
	if err := i.dialect.checkTransaction(tx); err != nil {
		return false, err
	}
	return i.consume.exec(ctx, tx, consumer, eventNo)
}
