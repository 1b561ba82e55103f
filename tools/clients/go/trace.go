package waybill

import (
	"context"
	"encoding/json"
	"regexp"
	"strings"
)

const (
	traceParent = "traceparent"
	traceState  = "tracestate"
)

// Carrier receives the trace context from the hook in [Options]. It is a TextMapCarrier for OpenTelemetry. Only
// traceparent and tracestate are kept: baggage differs between requests, and would turn a duplicate into a conflict.
type Carrier map[string]string

// Get returns the value of a key.
func (c Carrier) Get(key string) string { return c[key] }

// Set stores the value of a key.
func (c Carrier) Set(key, value string) { c[key] = value }

// Keys lists the keys in no particular order.
func (c Carrier) Keys() []string {
	keys := make([]string, 0, len(c))
	for key := range c {
		keys = append(keys, key)
	}
	return keys
}

var traceParentForm = regexp.MustCompile(`^[0-9a-f]{2}-([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}`)

// addTrace puts the current trace context into a valid row, unless the row continues a trace of its own.
func (r *row) addTrace(ctx context.Context, inject func(context.Context, Carrier)) {
	carrier := Carrier{}
	inject(ctx, carrier)
	parent := traceParentForm.FindStringSubmatch(carrier[traceParent])
	if parent == nil {
		return
	}
	headers := orElse(r[colHeaders], "{}")
	var own map[string]json.RawMessage
	if json.Unmarshal([]byte(headers), &own) != nil || own[traceParent] != nil {
		return
	}
	r[colTraceID] = orElse(r[colTraceID], parent[1])

	added := map[string]string{traceParent: carrier[traceParent]}
	if carrier[traceState] != "" && own[traceState] == nil {
		added[traceState] = carrier[traceState]
	}
	members, _ := json.Marshal(added) // A map of strings cannot fail.
	// The members are spliced in, so that the caller's own keep their bytes.
	headers = strings.TrimSuffix(strings.TrimRight(headers, jsonBlanks), "}")
	if len(own) > 0 {
		headers += ","
	}
	// Tracing must not make a valid event too large.
	if headers += string(members[1:]); len(headers) <= maxHeaderBytes {
		r[colHeaders] = headers
	}
}
