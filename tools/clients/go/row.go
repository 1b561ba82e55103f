package waybill

import (
	"encoding"
	"math"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// These are the positions of the columns in the statements insert, find and events. Find ends with colHeaders.
const (
	colNo = iota
	colAggregateType
	colAggregateID
	colType
	colVersion
	colSource
	colChannel
	colTopic
	colRoutingKey
	colPayload
	colHeaders
	colTraceID
	colRemark
	colMaxAttempts
	colDue
	columnCount
)

// columns holds each column's name. For plain text it adds the limit in characters, and whether it may be empty.
var columns = [columnCount]column{
	{"event_no", 64, true}, {"aggregate_type", 64, true}, {"aggregate_id", 64, true}, {"event_type", 64, true},
	{name: "event_version"}, {"event_source", 64, true}, {"publish_channel", 32, true}, {"topic", 128, false},
	{"routing_key", 128, false}, {name: "event_payload"}, {name: "event_headers"}, {"trace_id", 128, false},
	{"remark", 500, false}, {name: "max_retry_count"}, {name: "next_retry_time"},
}

type column struct {
	name     string
	limit    int
	required bool
}

// row is an event's columns as text, in which form every driver binds them alike. An empty one stands for NULL.
type row [columnCount]string

// newRow fills in the defaults and validates the event. It leaves out the due time, which needs the database.
func newRow(event *Event, options *Options) (*row, *InvalidEventError) {
	r := &row{
		colNo: event.No, colAggregateType: event.AggregateType, colType: event.Type,
		colSource: orElse(event.Source, options.Source), colChannel: orElse(event.Channel, "MQ"),
		colTopic: event.Topic, colRoutingKey: event.RoutingKey, colTraceID: event.TraceID, colRemark: event.Remark,
	}
	var fault *InvalidEventError
	if r[colAggregateID], fault = idText(event.AggregateID); fault != nil {
		return nil, fault
	}
	for i, column := range columns {
		if fault = column.check(r[i]); fault != nil {
			return nil, fault
		}
	}
	if r[colVersion], fault = numberText("event_version", event.Version, "1", math.MinInt32); fault != nil {
		return nil, fault
	}
	if r[colMaxAttempts], fault = numberText("max_retry_count", event.MaxAttempts, "5", 0); fault != nil {
		return nil, fault
	}
	if fault = checkDue(event); fault != nil {
		return nil, fault
	}
	if r[colPayload], fault = payloadText(event.Payload, options.MaxPayload); fault != nil {
		return nil, fault
	}
	if r[colHeaders], fault = headersText(event.Headers); fault != nil {
		return nil, fault
	}
	return r, nil
}

// parameters returns those of the statement insert, of which MySQL's takes all but the last.
func (r *row) parameters() []any {
	values := make([]any, columnCount+1)
	for i, text := range r {
		if text != "" {
			values[i] = text
		}
	}
	values[columnCount] = values[colNo]
	return values
}

func (c column) check(text string) *InvalidEventError {
	switch {
	case text == "" && c.required:
		return invalid(c.name, "is required and must not be empty")
	case !utf8.ValidString(text):
		return invalid(c.name, "is not valid UTF-8 (%d bytes)", len(text))
	case len(text) > c.limit && utf8.RuneCountInString(text) > c.limit:
		return invalid(c.name, "is %d characters long, the limit is %d", utf8.RuneCountInString(text), c.limit)
	case strings.IndexByte(text, 0) >= 0:
		return invalid(c.name, "holds a NUL character (%d bytes)", len(text))
	}
	return nil
}

// idText looks at the kind first, so that giving an integer type a text form does not rename its aggregates.
func idText(id any) (string, *InvalidEventError) {
	value := reflect.Indirect(reflect.ValueOf(id))
	switch {
	case !value.IsValid():
		return "", nil
	case value.Kind() == reflect.String:
		return value.String(), nil
	case value.CanInt():
		return strconv.FormatInt(value.Int(), 10), nil
	case value.CanUint():
		return strconv.FormatUint(value.Uint(), 10), nil
	}
	marshaler, ok := id.(encoding.TextMarshaler)
	if !ok || value.CanFloat() {
		return "", invalid("aggregate_id", "must be a string or an integer, not %T", id)
	}
	text, err := marshaler.MarshalText()
	if err != nil {
		return "", invalid("aggregate_id", "has no text form: %v", err).because(err)
	}
	return string(text), nil
}

func numberText(field string, number *int, fallback string, smallest int) (string, *InvalidEventError) {
	switch {
	case number == nil:
		return fallback, nil
	case *number < smallest:
		return "", invalid(field, "is %d, the smallest value is %d", *number, smallest)
	case *number > math.MaxInt32:
		return "", invalid(field, "is %d, the largest value is %d", *number, math.MaxInt32)
	}
	return strconv.Itoa(*number), nil
}

func orElse(text, fallback string) string {
	if text == "" {
		return fallback
	}
	return text
}
