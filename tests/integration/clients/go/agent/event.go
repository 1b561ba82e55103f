package main

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"waybill"
)

type event struct {
	No              *string `json:"event_no"`
	ID              string
	AggregateType   string          `json:"aggregate_type"`
	AggregateID     string          `json:"aggregate_id"`
	AggregateNumber *int64          `json:"aggregate_number,string"`
	Type            string          `json:"event_type"`
	Version         *int            `json:"event_version"`
	Source          string          `json:"event_source"`
	Channel         string          `json:"publish_channel"`
	Topic           string          `json:"topic"`
	RoutingKey      string          `json:"routing_key"`
	Payload         string          `json:"event_payload"`
	Data            json.RawMessage `json:"data"`
	Headers         *string         `json:"event_headers"`
	TraceID         string          `json:"trace_id"`
	Remark          string          `json:"remark"`
	MaxAttempts     *int            `json:"max_retry_count"`
	DelayMs         int64           `json:"delay_ms"`
	NotBeforeMs     *int64          `json:"not_before_ms"`
}

// native reports false for what an Event cannot tell from an absent value, or cannot hold.
func (e *event) native() (waybill.Event, bool) {
	native := waybill.Event{
		AggregateType: broken(e.AggregateType), AggregateID: broken(e.AggregateID),
		Type: broken(e.Type), Source: broken(e.Source), Channel: broken(e.Channel), Topic: broken(e.Topic),
		RoutingKey: broken(e.RoutingKey), TraceID: broken(e.TraceID), Remark: broken(e.Remark),
		Payload: json.RawMessage(broken(e.Payload)), Version: e.Version, MaxAttempts: e.MaxAttempts,
		Delay: time.Duration(e.DelayMs) * time.Millisecond,
	}
	if e.AggregateNumber != nil {
		native.AggregateID = *e.AggregateNumber
	}
	if e.Data != nil {
		// A pointer keeps null apart from no payload.
		var value any
		decoder := json.NewDecoder(bytes.NewReader(e.Data))
		decoder.UseNumber()
		_ = decoder.Decode(&value) // The data was part of a valid request.
		value = brokenValue(value)
		native.Payload = &value
	}
	if e.Headers != nil {
		native.Headers = json.RawMessage(broken(*e.Headers))
	}
	if e.NotBeforeMs != nil {
		native.NotBefore = time.UnixMilli(*e.NotBeforeMs)
	}
	if e.No != nil {
		native.No = broken(*e.No)
	}
	id, err := strconv.ParseInt(e.ID, 10, 64)
	native.ID = id
	return native, e.ID == "" || err == nil && id != 0
}

// broken puts a byte that is not UTF-8 where the vectors ask for one.
func broken(text string) string { return strings.ReplaceAll(text, "\uf8ff", "\xff") }

func brokenValue(value any) any {
	switch value := value.(type) {
	case string:
		return broken(value)
	case []any:
		for i := range value {
			value[i] = brokenValue(value[i])
		}
	case map[string]any:
		members := map[string]any{}
		for key, member := range value {
			members[broken(key)] = brokenValue(member)
		}
		return members
	}
	return value
}
