package waybill

import (
	"context"
	"encoding/json"
	"errors"
)

// Handler handles one event. Returning nil is a success, an error that wraps [ErrRejected] is a rejection, and any
// other error or a panic leads to a retry. The context is cancelled when the handler has run out of time or its relay
// has ended, and soon after the handler has returned.
type Handler func(ctx context.Context, event HandlerEvent) error

// ErrRejected marks the error for an event that no retry would help. The event is dead at once.
//
//	return fmt.Errorf("%w: no such order", waybill.ErrRejected)
var ErrRejected = errors.New("rejected")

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

// Decode parses the body as JSON, like [json.Unmarshal].
func (e HandlerEvent) Decode(target any) error { return json.Unmarshal(e.Body, target) }

// Attributes returns the CloudEvent's attributes as text, such as "time", "eventversion" and the event's headers.
// Each call parses them, which spares that cost to the handlers that need none.
func (e HandlerEvent) Attributes() map[string]string {
	attributes := map[string]string{}
	_ = json.Unmarshal(e.attributes, &attributes) // An event that a test has made has none.
	return attributes
}
