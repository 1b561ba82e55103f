package waybill

import (
	"encoding/base64"
	"encoding/json"
	"strings"
)

// An object of just these two members is delivered as bytes, so the relay must be able to decode it.
const (
	typeMember  = "waybill:datacontenttype"
	bytesMember = "data_base64"
)

// checkBinaryBody takes valid JSON. Every payload passes here, so the first key must rule out an ordinary one.
func checkBinaryBody(payload string) *InvalidEventError {
	start := strings.TrimLeft(payload, jsonBlanks)
	key := strings.TrimLeft(start[1:], jsonBlanks)
	if start[0] != '{' || !strings.HasPrefix(key, `"`+typeMember) && !strings.HasPrefix(key, `"`+bytesMember) {
		return nil
	}
	decoder := json.NewDecoder(strings.NewReader(payload))
	decoder.UseNumber()
	members := map[json.Token]any{}
	_, err := decoder.Token()
	for count := 0; count < 2 && err == nil && decoder.More(); count++ {
		var value any
		name, _ := decoder.Token()
		err = decoder.Decode(&value)
		members[name] = value
	}
	contentType, hasType := members[typeMember]
	data, hasData := members[bytesMember]
	if !hasType || !hasData || decoder.More() {
		return nil
	}
	reason := ""
	if text, _ := contentType.(string); !isContentType(text) {
		reason = typeMember + " must be a media type such as application/x-protobuf"
	} else if text, ok := data.(string); !ok || !isBase64(text) {
		reason = bytesMember + " is not base64"
	} else {
		return nil
	}
	return &InvalidEventError{Field: "event_payload", Reason: "event_payload: " + reason}
}

func isBase64(text string) bool {
	_, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "=\r\n"))
	return err == nil
}

// isContentType refuses CloudEvents' own types, because as a header they would announce another content mode.
func isContentType(text string) bool {
	if len(text) > 255 || strings.IndexFunc(text, func(c rune) bool { return c < ' ' || c > '~' }) >= 0 {
		return false
	}
	name, _, _ := strings.Cut(strings.ToLower(text), ";")
	if _, subtype, _ := strings.Cut(name, "/"); subtype == "" {
		return false
	}
	startsWell := 'a' <= name[0] && name[0] <= 'z' || '0' <= name[0] && name[0] <= '9'
	return startsWell && !strings.HasSuffix(text, " ") && !strings.HasPrefix(name, "application/cloudevents")
}
