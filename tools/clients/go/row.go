package waybill

import (
	"encoding"
	"math"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// The positions of the columns in the statements. Insert ends with colDue, and events has all.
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
	colID
	columnCount
)

// In a row that was found, these follow colHeaders. The statement standing in sql/clients explains them.
const (
	foundStatus = colHeaders + 1 + iota
	foundDue
	foundPassed
	foundCount
)

// columns holds each column's name. For plain text it adds the limit in characters, and whether it may be empty.
var columns = [columnCount]column{
	{"event_no", 64, true}, {"aggregate_type", 64, true}, {"aggregate_id", 64, true}, {"event_type", 64, true},
	{name: "event_version"}, {"event_source", 64, true}, {"publish_channel", 32, true}, {"topic", 128, false},
	{"routing_key", 128, false}, {name: "event_payload"}, {name: "event_headers"}, {"trace_id", 128, false},
	{"remark", 500, false}, {name: "max_retry_count"}, {name: "next_retry_time"}, {name: "id"},
}

// The defaults that a statement can hold in place of a parameter, and their SQL. All other columns default to NULL.
var (
	defaults = row{colVersion: "1", colChannel: "MQ", colMaxAttempts: "40"}
	literals = row{colVersion: "1", colChannel: "'MQ'", colMaxAttempts: "40"}
)

type column struct {
	name     string
	limit    int
	required bool
}

// row is an event's columns as text, in which form every driver binds them alike. An empty one stands for NULL.
type row [columnCount]string

// fill validates the event and applies the defaults. It leaves out the due time, which needs the database.
func (r *row) fill(event *Event, options *Options) (fault *InvalidEventError) {
	*r = row{
		colNo: event.No, colAggregateType: event.AggregateType, colType: event.Type,
		colSource: orElse(event.Source, options.Source), colChannel: orElse(event.Channel, defaults[colChannel]),
		colTopic: event.Topic, colRoutingKey: event.RoutingKey, colTraceID: event.TraceID, colRemark: event.Remark,
	}
	if event.No == "" && options.NewNo != nil {
		r[colNo] = options.NewNo()
	}
	if r[colAggregateID], fault = idText(event.AggregateID); fault != nil {
		return fault
	}
	for i := range columns {
		if fault = columns[i].check(r[i]); fault != nil {
			return fault
		}
	}
	if r[colVersion], fault = numberText(colVersion, event.Version, math.MinInt32); fault != nil {
		return fault
	}
	if r[colMaxAttempts], fault = numberText(colMaxAttempts, event.MaxAttempts, 0); fault != nil {
		return fault
	}
	if fault = checkDue(event); fault != nil {
		return fault
	}
	if r[colPayload], fault = payloadText(event.Payload, options.MaxPayload); fault != nil {
		return fault
	}
	if r[colHeaders], fault = headersText(event.Headers); fault != nil || event.ID == 0 {
		return fault
	}
	return r.setID(event.ID)
}

func (r *row) setID(id int64) *InvalidEventError {
	if id < 1 {
		return invalid("id", "is %d, the smallest value is 1", id)
	}
	r[colID] = strconv.FormatInt(id, 10)
	return nil
}

func (r *row) hasID() bool { return r[colID] != "" }

func (r *row) parameter(col int) any {
	if r[col] == "" {
		return nil
	}
	return r[col]
}

// parameters returns those of the statement insert.
func (r *row) parameters(dialect Dialect) []any {
	values := make([]any, colDue+1, colDue+3)
	for col := range values {
		values[col] = r.parameter(col)
	}
	if dialect.isMySQL() {
		return values
	}
	return append(values, values[colNo])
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

func numberText(col int, number *int, smallest int) (string, *InvalidEventError) {
	switch field := columns[col].name; {
	case number == nil:
		return defaults[col], nil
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
