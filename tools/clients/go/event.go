package waybill

import (
	"encoding/json"
	"time"
)

// Event is an event to append. No, AggregateType, AggregateID, Type and Payload are required, and the zero value of
// any other field means its default. Lengths are in characters, and text must be valid UTF-8 without NUL.
type Event struct {
	// No is the event number, a case-sensitive idempotency key of at most 64 characters. It may be empty only if
	// the outbox's [Options] have NewNo.
	No string
	// AggregateType is the kind of entity that the event is about, such as "ORDER". It has at most 64 characters.
	AggregateType string
	// AggregateID names that entity in at most 64 characters. It is a string, an integer of any type, or else an
	// [encoding.TextMarshaler] such as a UUID. Floats are refused.
	AggregateID any
	// Type says what happened, in at most 64 characters.
	Type string
	// Payload is serialised by encoding/json, without escapes for HTML. A [json.RawMessage] keeps its bytes. A plain
	// []byte is refused, because it would become a string of base64.
	Payload any

	// Topic and Channel select a route. They have at most 128 and 32 characters, and Channel defaults to "MQ".
	Topic, Channel string
	// RoutingKey is passed to the destination. It has at most 128 characters.
	RoutingKey string
	// Source names the producer in at most 64 characters. It defaults to that of the outbox's [Options].
	Source string
	// Headers is treated like Payload, and must give a JSON object of at most 64 KiB.
	Headers any
	// TraceID has at most 128 characters. It defaults to the current trace, if [Options] has a hook for that.
	TraceID string
	// Remark is a note of at most 500 characters.
	Remark string
	// Version is the payload's schema version, which defaults to 1. Set it with [Int].
	Version *int
	// MaxAttempts is the number of failed attempts after which the event is dead. Set it with [Int]. Nil is
	// stored as 40, which leaves the number to the relay's retry policy.
	MaxAttempts *int

	// Delay postpones delivery. It counts from the database's clock, not from that of this process.
	Delay time.Duration
	// NotBefore is the earliest time of delivery. It cannot be combined with Delay.
	NotBefore time.Time

	// ID is the row's primary key, a positive number. The events of an aggregate are delivered in the order of their
	// ids. It defaults to what NewID of the outbox's [Options] returns, or else to the database's next id.
	ID int64
}

// Int returns a pointer to n, for the fields of [Event] in which 0 is a value of its own.
func Int(n int) *int { return &n }

// Status is the outcome of [Outbox.Append].
type Status string

const (
	// Inserted means that the event is new.
	Inserted Status = "inserted"
	// Duplicate means that the number exists with the same content, as it does when a request is repeated.
	Duplicate Status = "duplicate"
	// Cancelled means that the number exists with the same content, but that event was cancelled, and stays so.
	Cancelled Status = "cancelled"
)

// Result tells what [Outbox.Append] did.
type Result struct {
	Status Status
	// No is the number that NewNo of the [Options] made. It is empty if the event had its own.
	No string
}

// StoredEvent is an event as [Outbox.Events] reads it. A column that is NULL gives the zero value.
type StoredEvent struct {
	No, AggregateType, AggregateID, Type string
	Source, Channel, Topic, RoutingKey   string
	TraceID, Remark                      string
	Payload, Headers                     json.RawMessage
	Version, MaxAttempts                 int
	NotBefore                            time.Time
}
