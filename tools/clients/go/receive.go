package waybill

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"net/url"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"
)

// ReceiveOptions configure [Receive].
type ReceiveOptions struct {
	// Secrets are those that the sender may sign with: shared secrets (whsec_…) and public keys (whpk_…). Give two
	// during a rotation. Blanks around them and empty ones are ignored.
	Secrets []string
	// Tolerance is how far the time of the signature may be from the clock. It defaults to 5 minutes.
	Tolerance time.Duration
	// Now is the clock. It defaults to [time.Now].
	Now func() time.Time
	// Unverified accepts any request, for a receiver that authenticates its senders in another way.
	Unverified bool
}

// ReceivedEvent is an event as [Receive] reads it. An attribute that is absent gives an empty string.
type ReceivedEvent struct {
	// No is the event's number. The signature covers it in every mode.
	No string
	// Origin names the store that sent it, within which the number is unique. It is empty if that is unknown.
	Origin                            string
	Type, Source                      string
	AggregateType, AggregateID, Topic string
	// ContentType is the media type of Body, with its parameters.
	ContentType string
	// Body is the payload's JSON text exactly as it came, or the bytes of a binary body. In binary mode it is the
	// slice that was given to Receive.
	Body []byte
	// Attributes holds the CloudEvent's attributes as text, such as "time", "eventversion" and the event's headers.
	Attributes map[string]string
}

// Decode parses the body as JSON, like [json.Unmarshal]. But where the target has no type for a number, as in a
// map[string]any, an integer that a float64 would round becomes a [json.Number].
func (e ReceivedEvent) Decode(target any) error { return decode(e.Body, target) }

// Receive verifies a request as Standard Webhooks describes, and returns its CloudEvents: one in binary and structured
// mode, any number in batch mode. Pass the request's http.Header, and its body exactly as it came.
//
// It returns a [*RefusedError] for a fault of the request. Any other error is a fault of the secrets.
func Receive(header map[string][]string, body []byte, options ReceiveOptions) ([]ReceivedEvent, error) {
	headers := make(map[string]string, len(header))
	for name, values := range header {
		if len(values) > 0 {
			headers[strings.ToLower(name)] = strings.TrimSpace(values[0])
		}
	}
	signedID, origin := "", validOrigin.FindString(headers["waybill-origin"])
	if !options.Unverified {
		keys, err := readKeys(options.Secrets)
		if err == nil {
			err = keys.verify(headers, body, options)
		}
		if err != nil {
			return nil, err
		}
		if signedID = headers["webhook-id"]; !keys.signedOrigin(origin, headers) {
			origin = ""
		}
	}
	events, err := eventsOf(headers, body, signedID)
	for i := range events {
		events[i].Origin = origin
	}
	return events, err
}

func eventsOf(headers map[string]string, body []byte, signedID string) ([]ReceivedEvent, error) {
	var objects []map[string]json.RawMessage
	switch mode := mediaType(headers["content-type"]); {
	case mode == "application/cloudevents+json":
		objects = append(objects, nil)
		if !utf8.Valid(body) || json.Unmarshal(body, &objects[0]) != nil {
			return nil, malformed("the body is not a JSON object in UTF-8")
		}
	case mode == "application/cloudevents-batch+json":
		if !utf8.Valid(body) || json.Unmarshal(body, &objects) != nil || objects == nil {
			return nil, malformed("the body is not a JSON array of objects in UTF-8")
		}
	case strings.HasPrefix(mode, "application/cloudevents"):
		return nil, malformed("of the formats of CloudEvents, only JSON is supported")
	default:
		event, err := fromHeaders(headers, body, signedID)
		if err != nil {
			return nil, err
		}
		return []ReceivedEvent{event}, nil
	}
	events := make([]ReceivedEvent, len(objects))
	for i, object := range objects {
		var err error
		if events[i], err = fromObject(object); err != nil {
			return nil, err
		}
	}
	return events, nil
}

func fromHeaders(headers map[string]string, body []byte, signedID string) (event ReceivedEvent, err error) {
	attributes := map[string]string{}
	for name, value := range headers {
		if strings.HasPrefix(name, "ce-") {
			attributes[name[len("ce-"):]] = headerValue(value)
		}
	}
	contentType := orElse(headers["content-type"], attributes["datacontenttype"])
	if contentType == "" && utf8.Valid(body) && json.Valid(body) {
		contentType = "application/json"
	}
	contentType = orElse(contentType, "application/octet-stream")
	if event, err = newReceived(attributes, contentType, body); err != nil || signedID == "" {
		return event, err
	}
	// The signature does not cover ce-id, so a request that is sent again could carry any.
	if event.No = headerValue(signedID); !fitsInbox(event.No) {
		err = malformed("webhook-id is too long for an event number; a batch needs its own Content-Type")
	}
	return event, err
}

var quotedPair = regexp.MustCompile(`\\(.)`)

// headerValue undoes the escapes of CloudEvents' HTTP binding (3.1.3.2), which several of its SDKs do not apply.
func headerValue(whole string) string {
	if !utf8.ValidString(whole) {
		latin1 := make([]rune, len(whole))
		for i := range latin1 {
			latin1[i] = rune(whole[i])
		}
		whole = string(latin1)
	}
	value := whole
	if last := len(value) - 1; last > 0 && value[0] == '"' && value[last] == '"' {
		value = quotedPair.ReplaceAllString(value[1:last], "$1")
	}
	if decoded, err := url.PathUnescape(value); err == nil && utf8.ValidString(decoded) {
		return decoded
	}
	return whole
}

func fromObject(members map[string]json.RawMessage) (ReceivedEvent, error) {
	attributes := map[string]string{}
	for name, value := range members {
		if name != "data" && name != bytesMember && isSet(value) {
			attributes[name] = textOf(value)
		}
	}
	contentType, data, encoded := attributes["datacontenttype"], members["data"], members[bytesMember]
	if isSet(encoded) {
		body, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(textOf(encoded), "=\r\n"))
		if err != nil || encoded[0] != '"' || isSet(data) {
			return ReceivedEvent{}, malformed("data_base64 is not base64, or has data beside it")
		}
		return newReceived(attributes, orElse(contentType, "application/octet-stream"), body)
	}
	contentType = orElse(contentType, "application/json")
	if kind := mediaType(contentType); !strings.HasSuffix(kind, "/json") && !strings.HasSuffix(kind, "+json") {
		data = []byte(textOf(data))
	}
	return newReceived(attributes, contentType, data)
}

func newReceived(attributes map[string]string, contentType string, body []byte) (ReceivedEvent, error) {
	if attributes["specversion"] != "1.0" {
		return ReceivedEvent{}, malformed("the attribute specversion must be 1.0")
	}
	for _, name := range [...]string{"id", "source", "type"} {
		if attributes[name] == "" {
			return ReceivedEvent{}, malformed("the attribute " + name + " is required and must not be empty")
		}
	}
	no := orElse(attributes["waybillno"], attributes["id"])
	if !fitsInbox(no) {
		digest := sha256.Sum256([]byte(no))
		no = hex.EncodeToString(digest[:])
	}
	delete(attributes, "datacontenttype")
	return ReceivedEvent{
		No: no, Type: attributes["type"], Source: orElse(attributes["eventsource"], attributes["source"]),
		AggregateType: attributes["aggregatetype"], AggregateID: attributes["aggregateid"], Topic: attributes["topic"],
		ContentType: contentType, Body: body, Attributes: attributes,
	}, nil
}

func fitsInbox(no string) bool { return utf8.RuneCountInString(no) <= columns[colNo].limit }

func isSet(value json.RawMessage) bool { return value != nil && string(value) != "null" }

// textOf returns the value of a string, and the JSON text of anything else.
func textOf(value json.RawMessage) (text string) {
	if len(value) == 0 || value[0] != '"' || json.Unmarshal(value, &text) != nil {
		return string(value)
	}
	return text
}

func mediaType(contentType string) string {
	name, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(name))
}
