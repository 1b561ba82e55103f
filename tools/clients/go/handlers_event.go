package waybill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// Handler handles one event. Returning nil is a success, an error that wraps [ErrRejected] is a rejection, and any
// other error or a panic leads to a retry. The context is cancelled when the handler has run out of time or its relay
// has ended, and soon after the handler has returned. [RetryLater] and [DependencyDown] cost no attempt.
type Handler func(ctx context.Context, event HandlerEvent) error

// ErrRejected marks the error for an event that no retry would help. The event is dead at once.
//
//	return fmt.Errorf("%w: no such order", waybill.ErrRejected)
var ErrRejected = errors.New("rejected")

// ErrRetryLater is in every error of [RetryLater]. By itself it asks for a wait of a second.
var ErrRetryLater = errors.New("retry later")

// ErrDependencyDown marks the error of a handler that needs something that is down. The events of this type wait, and
// lose no attempt.
//
//	return fmt.Errorf("%w: %v", waybill.ErrDependencyDown, err)
var ErrDependencyDown = errors.New("dependency down")

// RetryLater returns the error, to be wrapped or not, of a handler that wants this event again after a wait. It costs
// no attempt. The relay keeps the wait between 0.1 seconds and 30 days. One that is not above 0 means a second.
//
//	return fmt.Errorf("%w: the export still runs", waybill.RetryLater(time.Minute))
func RetryLater(after time.Duration) error { return waitError{ErrRetryLater, after} }

// DependencyDown returns [ErrDependencyDown] with the least wait before the next try, up to a day.
func DependencyDown(after time.Duration) error { return waitError{ErrDependencyDown, after} }

type waitError struct {
	kind  error
	after time.Duration
}

func (e waitError) Error() string { return fmt.Sprintf("%v (%v)", e.kind, e.after) }
func (e waitError) Unwrap() error { return e.kind }

// HandlerEvent is an event as a [Handler] gets it. Its fields are as in [ReceivedEvent], and it may be kept.
type HandlerEvent struct {
	No, Type, Source                  string
	AggregateType, AggregateID, Topic string
	ContentType                       string
	Body                              []byte
	// Attempt begins at 1.
	Attempt int

	attributes []byte
}

// Decode parses the body as [ReceivedEvent.Decode] does.
func (e HandlerEvent) Decode(target any) error { return decode(e.Body, target) }

// Attributes returns the CloudEvent's attributes as text, such as "time", "eventversion" and the event's headers.
// Each call parses them, which spares that cost to the handlers that need none.
func (e HandlerEvent) Attributes() map[string]string {
	attributes := map[string]string{}
	_ = json.Unmarshal(e.attributes, &attributes) // An event that a test has made has none.
	return attributes
}
