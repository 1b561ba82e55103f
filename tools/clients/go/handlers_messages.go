package waybill

// This file reads and writes the messages of docs/contributing/handlers.md.

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"strconv"
	"strings"
)

const (
	stateCritical = "critical"
	stateUnknown  = "unknown"
)

var errProtocol = errors.New("the program's output does not follow the protocol for handlers")

// strictKinds are the relay's messages whose members this package reads.
var strictKinds = map[string]bool{"call": true, "trim": true, "cancel": true, "status": true}

type startMessage struct {
	Kind         string            `json:"kind"`
	Protocol     int               `json:"protocol"`
	Store        string            `json:"store"`
	Types        []string          `json:"types"`
	Inboxes      []string          `json:"inboxes,omitempty"`
	User         string            `json:"user,omitempty"`
	Password     string            `json:"password,omitempty"`
	Table        string            `json:"table,omitempty"`
	Match        string            `json:"match,omitempty"`
	StoreOptions map[string]string `json:"store_options,omitempty"`
	CreateTables bool              `json:"create_tables,omitempty"`
	Concurrency  int               `json:"concurrency,omitempty"`
	TimeoutMs    int64             `json:"timeout_ms,omitempty"`
	Drain        bool              `json:"drain,omitempty"`
}

// callAnswer is the message "done" or "progress".
type callAnswer struct {
	Kind    string `json:"kind"`
	Call    uint64 `json:"call"`
	Handled int64  `json:"handled"`
	Failure string `json:"failure,omitempty"`
	Reason  string `json:"reason,omitempty"`
	AfterMs int64  `json:"after_ms,omitempty"`
}

type bareMessage struct {
	Kind string `json:"kind"`
}

func lineOf(message any) []byte {
	text, _ := json.Marshal(message) // Texts and integers cannot fail, and what is not UTF-8 is replaced.
	return append(text, '\n')
}

// relayMessage has the members of every kind that the relay sends.
type relayMessage struct {
	Kind    string
	Call    uint64
	Events  calledEvents
	SliceMs float64 `json:"slice_ms"`
	Bytes   uint32

	State, Summary                              string
	Delivered, Retried, Rejected, Backlog, Dead int64
	OldestSeconds                               float64 `json:"oldest_seconds"`

	Ready bool
}

// readMessage returns errProtocol, or the error of the pipe.
func readMessage(output *bufio.Reader) (*relayMessage, error) {
	line, err := output.ReadBytes('\n')
	if err != nil {
		return nil, err
	}
	var m relayMessage
	if json.Unmarshal(line, &m) != nil {
		// A kind of a later release may use the name of a member for another type.
		var bare bareMessage
		if json.Unmarshal(line, &bare) != nil || strictKinds[bare.Kind] {
			return nil, errProtocol
		}
		m.Kind = bare.Kind
	}
	if m.Kind != "call" {
		return &m, nil
	}
	rest := make([]byte, m.Bytes)
	if _, err := io.ReadFull(output, rest); err != nil {
		return nil, err
	}
	for i := range m.Events {
		e := &m.Events[i]
		if e.bodyBytes > len(rest)-e.attributesBytes {
			return nil, errProtocol
		}
		// The capacity ends with the body, or a handler that appends to it would write into the next event.
		end := e.attributesBytes + e.bodyBytes
		e.attributes, e.Body, rest = rest[:e.attributesBytes], rest[e.attributesBytes:end:end], rest[end:]
	}
	return &m, nil
}

type calledEvent struct {
	HandlerEvent
	traceParent                string
	attributesBytes, bodyBytes int
}

type calledEvents []calledEvent

// UnmarshalJSON avoids the allocations that encoding/json would make for each item of each event.
func (events *calledEvents) UnmarshalJSON(valid []byte) error {
	lists := appendItems(nil, string(valid))
	*events = make(calledEvents, len(lists))
	var items []string
	for i, list := range lists {
		if items = appendItems(items[:0], list); len(items) < 11 {
			return errProtocol
		}
		e := calledEvent{HandlerEvent{
			No: itemText(items[0]), Type: itemText(items[1]), Source: itemText(items[2]),
			AggregateType: itemText(items[3]), AggregateID: itemText(items[4]), Topic: itemText(items[5]),
			ContentType: itemText(items[6]), Attempt: itemCount(items[7]),
		}, itemText(items[8]), itemCount(items[9]), itemCount(items[10])}
		if e.attributesBytes < 0 || e.bodyBytes < 0 {
			return errProtocol
		}
		(*events)[i] = e
	}
	return nil
}

// appendItems appends the JSON of each item of a list, which must be valid JSON. Another value has no items.
func appendItems(items []string, list string) []string {
	if list[0] != '[' {
		return items
	}
	start, depth, last := 1, 0, len(list)-1
	for at := 1; at < last; at++ {
		switch list[at] {
		case '"':
			for at++; list[at] != '"'; at++ {
				if list[at] == '\\' {
					at++
				}
			}
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		case ',':
			if depth == 0 {
				items, start = append(items, strings.TrimSpace(list[start:at])), at+1
			}
		}
	}
	if item := strings.TrimSpace(list[start:last]); item != "" {
		items = append(items, item)
	}
	return items
}

// itemText returns an empty string for null.
func itemText(item string) string {
	if item[0] != '"' {
		return ""
	}
	if strings.Contains(item, `\`) {
		return textOf(json.RawMessage(item))
	}
	return item[1 : len(item)-1]
}

func itemCount(item string) int {
	count, err := strconv.Atoi(item)
	if err != nil {
		return -1
	}
	return count
}
