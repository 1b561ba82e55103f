package waybilltests

import (
	"encoding/json"
	"errors"
	"math"
	"net/netip"
	"strings"
	"testing"
	"time"

	"waybill"
)

func TestZeroValuesMeanTheDefaults(t *testing.T) {
	s, event := newSQLite(t), paid("E1")
	event.Headers = map[string]string(nil)
	equal(t, must(stored(ctx, s, waybill.Options{}, event)), waybill.StoredEvent{
		No: "E1", AggregateType: "ORDER", AggregateID: "17", Type: "ORDER_PAID", Source: "waybill", Channel: "MQ",
		Payload: json.RawMessage("{}"), Version: 1, MaxAttempts: 40,
	})
}

func TestEveryFieldIsStored(t *testing.T) {
	due := time.Date(2040, 1, 2, 3, 4, 5, 6000, time.FixedZone("", 8*3600))
	found := must(stored(ctx, newSQLite(t), waybill.Options{Source: "shop"}, waybill.Event{
		No: "n", AggregateType: "a", AggregateID: "i", Type: "t", Payload: 1, Topic: "o", Channel: "c", RoutingKey: "k",
		Headers: map[string]int{"h": 1}, TraceID: "x", Remark: "r", NotBefore: due,
		Version: waybill.Int(0), MaxAttempts: waybill.Int(0),
	}))
	equal(t, found, waybill.StoredEvent{
		No: "n", AggregateType: "a", AggregateID: "i", Type: "t", Payload: json.RawMessage("1"), Topic: "o",
		Channel: "c", RoutingKey: "k", Headers: json.RawMessage(`{"h":1}`), TraceID: "x", Remark: "r", Source: "shop",
		NotBefore: due.UTC(),
	})
}

func TestAggregateIDsBecomeText(t *testing.T) {
	type name string
	s := newSQLite(t)
	for wanted, id := range map[string]any{
		"-5": int8(-5), "18446744073709551615": uint64(math.MaxUint64), "ada": name("ada"), "7": waybill.Int(7),
		"3": time.March, "127.0.0.1": netip.MustParseAddr("127.0.0.1"),
	} {
		event := paid("E1")
		event.AggregateID = id
		equal(t, must(stored(ctx, s, waybill.Options{}, event)).AggregateID, wanted)
	}
}

func TestPayloadsKeepTheirText(t *testing.T) {
	type private struct {
		Shown   string
		Skipped string `json:"-"`
		hidden  string
	}
	s, raw := newSQLite(t), json.RawMessage(" {\"b\": 1.0,\n \"a\": \"<\\u00e9>\"} ")
	for _, one := range []struct {
		payload any
		wanted  string
	}{
		{raw, string(raw)},
		{&raw, string(raw)},
		{"<a&b>", `"<a&b>"`},
		{`\ufffd`, `"\\ufffd"`},
		{[]json.RawMessage{[]byte(`"\ufffd"`)}, `["\ufffd"]`},
		{private{"\ufffd", "\xff", "\xff"}, "{\"Shown\":\"\ufffd\"}"},
		{strings.Repeat("[", 101), `"` + strings.Repeat("[", 101) + `"`},
	} {
		event := paid("E1")
		event.Payload = one.payload
		equal(t, string(must(stored(ctx, s, waybill.Options{}, event)).Payload), one.wanted)
	}
}

func TestValuesThatWouldBeDamagedAreRefused(t *testing.T) {
	type inner struct{ Text *string }
	type event = waybill.Event
	s, bad := newSQLite(t), "a\xff"
	var deep any = 1
	for i := 0; i < 101; i++ {
		deep = []any{deep}
	}
	for _, one := range []struct {
		change      func(*event)
		field, says string
	}{
		{func(e *event) { e.AggregateID = 17.0 }, "aggregate_id", "not float64"},
		{func(e *event) { e.AggregateID = (*int)(nil) }, "aggregate_id", "is required"},
		{func(e *event) { e.Payload = nil }, "event_payload", "is required"},
		{func(e *event) { e.Payload = []byte("{}") }, "event_payload", "json.RawMessage"},
		{func(e *event) { e.Payload = math.NaN() }, "event_payload", "not valid JSON"},
		{func(e *event) { e.Payload = []any{struct{ inner }{inner{&bad}}} }, "event_payload", "not valid UTF-8"},
		{func(e *event) { e.Payload = []json.RawMessage{[]byte("\"\xff\"")} }, "event_payload", "not valid UTF-8"},
		{func(e *event) { e.Payload = deep }, "event_payload", "deeper than 100 levels"},
		{func(e *event) { e.Payload = strings.Repeat("x", 299) }, "event_payload", "301 bytes long, the limit is 300"},
		{func(e *event) { e.Headers = map[string]int{bad: 1} }, "event_headers", "not valid UTF-8"},
		{func(e *event) { e.Headers = "{}" }, "event_headers", "not a valid JSON object"},
		{func(e *event) { e.Version = waybill.Int(math.MaxInt) }, "event_version", "the largest value"},
		{func(e *event) { e.Delay, e.NotBefore = time.Hour, time.Now() }, "next_retry_time", "not both"},
		{func(e *event) { e.No = "" }, "event_no", "is required"},
		{func(e *event) { e.No = "\n" + strings.Repeat("x", 70) }, "event_no", "xx...': event_no is 71 characters"},
	} {
		changed := paid("E1")
		one.change(&changed)
		_, err := stored(ctx, s, waybill.Options{MaxPayload: 300}, changed)
		var invalid *waybill.InvalidEventError
		if !errors.As(err, &invalid) || invalid.Field != one.field || !strings.Contains(err.Error(), one.says) {
			t.Errorf("wanted a refusal of %s with %q, found %v", one.field, one.says, err)
		}
	}
}

const conflict waybill.Status = "conflict"

// outcome returns the status of an Append, or conflict for that error.
func outcome(t *testing.T, result waybill.Result, err error) waybill.Status {
	if taken := new(waybill.EventConflictError); errors.As(err, &taken) {
		return conflict
	}
	check(t, err)
	return result.Status
}

func TestDecodeKeepsTheDigitsOfLargeIntegersAndTheTypesOfOtherNumbers(t *testing.T) {
	const id = json.Number("2007234567890123457")
	body := []byte(`{"ID":` + id + `,"Cents":5,"Lines":[{"id":` + id + `,"price":1.5,"big":1e20}]}`)
	lines := []any{map[string]any{"id": id, "price": 1.5, "big": 1e20}}
	var untyped any
	check(t, waybill.ReceivedEvent{Body: body}.Decode(&untyped))
	equal(t, untyped, any(map[string]any{"ID": id, "Cents": 5.0, "Lines": lines}))

	type order struct {
		ID    int64
		Cents any
		Lines []any
		Self  *order
	}
	var typed order
	typed.Self = &typed
	check(t, waybill.HandlerEvent{Body: body}.Decode(&typed))
	equal(t, []any{typed.ID, typed.Cents, typed.Lines}, []any{int64(2007234567890123457), 5.0, lines})
	equal(t, waybill.ReceivedEvent{Body: append(body, '}')}.Decode(&untyped) != nil, true)
}

func TestARawHeaderIsUTF8OrElseLatin1(t *testing.T) {
	for _, note := range []string{"café", "caf\xe9"} {
		header := map[string][]string{
			"ce-specversion": {"1.0"}, "ce-id": {"E1"}, "ce-source": {"shop"}, "ce-type": {"PAID"}, "ce-note": {note},
		}
		events := must(waybill.Receive(header, nil, waybill.ReceiveOptions{Unverified: true}))
		equal(t, events[0].Attributes["note"], "café")
	}
}

func TestHalvesOfSurrogatePairsAreCompared(t *testing.T) {
	tx, outbox := begin(t, newSQLite(t)), waybill.NewOutbox(waybill.SQLite, waybill.Options{})
	var found []waybill.Status
	for _, payload := range []string{`"\ud800"`, `"\uD800"`, `"\ud801"`, `"\ufffd"`, `"\u0000d800"`, `"\\ud800"`} {
		event := paid("E1")
		event.Payload = json.RawMessage(payload)
		result, err := outbox.Append(ctx, tx.Executor, event)
		found = append(found, outcome(t, result, err))
	}
	equal(t, found, []waybill.Status{"inserted", "duplicate", "conflict", "conflict", "conflict", "conflict"})
}
