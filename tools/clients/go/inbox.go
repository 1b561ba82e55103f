package waybill

import (
	"context"
	"fmt"
	"hash/fnv"
	"strings"
)

var (
	consumerColumn = column{"consumer", 64, true}
	originColumn   = column{"origin", 64, false}
)

// Inbox records which events a consumer has handled. Get one from [NewInbox]; it is safe for concurrent use.
type Inbox struct {
	dialect          Dialect
	consume, origins statement
}

// NewInbox returns an inbox for any database of that dialect.
func NewInbox(dialect Dialect) *Inbox {
	named := dialect.statements()
	return &Inbox{dialect, named["consume"], named["origins"]}
}

// ConsumeEventOnce records the event in the transaction tx, and reports whether it is new to that consumer. Do the work
// in the same transaction, and only if it is. The consumer and the number have 1 to 64 characters each.
//
// It reads only No and Origin, so a consumer of a broker can make the event of these two.
//
// It returns an [*InvalidEventError], [ErrNoTransaction], [ErrUnsupportedTransaction], [ErrNoTables], or the driver's
// error unchanged.
func (i *Inbox) ConsumeEventOnce(ctx context.Context, tx Executor, consumer string, event ReceivedEvent) (bool, error) {
	if err := i.check(tx, consumer, &event); err != nil {
		return false, err
	}
	isNewNumber, err := i.consume.exec(ctx, tx, consumer, event.No)
	if err != nil || event.Origin == "" {
		return isNewNumber, err
	}
	prefix := fmt.Sprintf("%.30s~%s", event.No, fnv1a(event.No))
	isNewOrigin, err := i.consume.exec(ctx, tx, consumer, prefix+fnv1a(event.Origin))
	if err != nil || !isNewOrigin || isNewNumber {
		return isNewOrigin, err
	}
	// A number that was recorded without any origin may have been this very event.
	origins, err := i.origins.query(ctx, tx, 1, consumer, prefix+strings.Repeat("0", 16), prefix+strings.Repeat("f", 16))
	if err != nil || len(origins) > 1 {
		return err == nil, err
	}
	// The snapshot that lacks the number can't show its origin either.
	number, err := i.origins.query(ctx, tx, 1, consumer, event.No, event.No)
	return err == nil && len(number) == 0, err
}

// ConsumeOnce is [Inbox.ConsumeEventOnce] for a number alone, which stands for its events in all stores.
func (i *Inbox) ConsumeOnce(ctx context.Context, tx Executor, consumer, eventNo string) (bool, error) {
	return i.ConsumeEventOnce(ctx, tx, consumer, ReceivedEvent{No: eventNo})
}

func (i *Inbox) check(tx Executor, consumer string, event *ReceivedEvent) error {
	for _, fault := range [...]*InvalidEventError{
		consumerColumn.check(consumer), columns[colNo].check(event.No), originColumn.check(event.Origin),
	} {
		if fault != nil {
			return fault.of(event.No)
		}
	}
	if err := i.dialect.checkTransaction(tx); err != nil || event.Origin == "" {
		return err
	}
	return checkQuerier(tx)
}

func fnv1a(text string) string {
	digest := fnv.New64a()
	digest.Write([]byte(text))
	return fmt.Sprintf("%016x", digest.Sum64())
}
