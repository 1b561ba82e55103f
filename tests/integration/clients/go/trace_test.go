package waybilltests

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"waybill"
)

func TestTheTraceContextOfOpenTelemetry(t *testing.T) {
	const id = "4bf92f3577b34da6a3ce929d0e0e4736"
	const parent = `"traceparent":"00-` + id + `-00f067aa0ba902b7-01"`
	traced := trace.ContextWithSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: must(trace.TraceIDFromHex(id)), SpanID: must(trace.SpanIDFromHex("00f067aa0ba902b7")),
		TraceFlags: trace.FlagsSampled, TraceState: must(trace.ParseTraceState("a=1")),
	}))
	traced = baggage.ContextWithBaggage(traced, must(baggage.Parse("user=ada")))
	propagator := propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})
	options := waybill.Options{Trace: func(ctx context.Context, c waybill.Carrier) { propagator.Inject(ctx, c) }}
	s, full := newSQLite(t), `{"a":"`+strings.Repeat("x", 65536-8)+`"}`

	for name, one := range map[string]struct {
		ctx                                      context.Context
		headers, traceID, wantHeaders, wantTrace string
	}{
		"no span":       {ctx, "", "", "", ""},
		"no headers":    {traced, "", "", `{` + parent + `,"tracestate":"a=1"}`, id},
		"empty headers": {traced, "{ } ", "", `{ ` + parent + `,"tracestate":"a=1"}`, id},
		"other headers": {traced, `{"n": 1.0}`, "", `{"n": 1.0,` + parent + `,"tracestate":"a=1"}`, id},
		"own state":     {traced, `{"tracestate":"b=2"}`, "mine", `{"tracestate":"b=2",` + parent + `}`, "mine"},
		"own parent":    {traced, `{"traceparent":"mine"}`, "", `{"traceparent":"mine"}`, ""},
		"full headers":  {traced, full, "", full, id},
	} {
		t.Run(name, func(t *testing.T) {
			event := paid("E1")
			if event.TraceID = one.traceID; one.headers != "" {
				event.Headers = json.RawMessage(one.headers)
			}
			found := must(stored(one.ctx, s, options, event))
			equal(t, string(found.Headers), one.wantHeaders)
			equal(t, found.TraceID, one.wantTrace)
		})
	}

	tx, outbox := begin(t, s), waybill.NewOutbox(s.Dialect, options)
	must(outbox.Append(traced, tx.Executor, paid("E1")))
	equal(t, must(outbox.Append(ctx, tx.Executor, paid("E1"))).Status, waybill.Duplicate)
}
