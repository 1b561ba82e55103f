package waybill

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

const (
	maxDepth       = 100
	maxHeaderBytes = 64 << 10
	jsonBlanks     = " \t\n\r"
)

func payloadText(payload any, limit int) (string, *InvalidEventError) {
	text, err := jsonText(payload)
	switch {
	case len(text) > limit:
		return "", invalid("event_payload", "is %d bytes long, the limit is %d", len(text), limit)
	case err != nil:
		return "", invalid("event_payload", "is %v", err).because(err)
	case text == "":
		return "", invalid("event_payload", "is required and must not be empty")
	}
	return text, checkBinaryBody(text)
}

func headersText(headers any) (string, *InvalidEventError) {
	// A nil map, pointer or json.RawMessage is as much of a zero value as a nil interface.
	switch value := reflect.ValueOf(headers); value.Kind() {
	case reflect.Invalid:
		return "", nil
	case reflect.Map, reflect.Pointer, reflect.Slice:
		if value.IsNil() {
			return "", nil
		}
	}
	text, err := jsonText(headers)
	switch {
	case len(text) > maxHeaderBytes:
		return "", invalid("event_headers", "is %d bytes long, the limit is %d", len(text), maxHeaderBytes)
	case err != nil:
		return "", invalid("event_headers", "is not a valid JSON object: %v", err).because(err)
	case !strings.HasPrefix(strings.TrimLeft(text, jsonBlanks), "{"):
		return "", invalid("event_headers", "is not a valid JSON object (%d bytes)", len(text))
	}
	return text, nil
}

// jsonText returns the value as JSON, which is empty if there is none. Faulty JSON is returned beside its error.
func jsonText(value any) (string, error) {
	switch value := value.(type) {
	case nil:
		return "", nil
	case json.RawMessage:
		return rawText(value)
	case *json.RawMessage:
		if value != nil {
			return rawText(*value)
		}
	case []byte:
		return "", errors.New("a []byte, which would become base64; pass JSON as a json.RawMessage")
	}
	var written strings.Builder
	encoder := json.NewEncoder(&written)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return "", fmt.Errorf("not valid JSON: %w", err)
	}
	text := strings.TrimSuffix(written.String(), "\n")
	// The encoder silently writes U+FFFD for bytes that are not UTF-8. Only then is the value worth a second look.
	suspect := strings.Contains(text, `\ufffd`) || strings.Contains(text, "\ufffd")
	if suspect && hasBrokenText(reflect.ValueOf(value), 0) {
		return text, errors.New("not valid JSON: a string in it is not valid UTF-8")
	}
	return text, checkBeyondSyntax(text)
}

func rawText(raw json.RawMessage) (string, error) {
	text := string(raw)
	if err := checkBeyondSyntax(text); err != nil || text == "" || json.Valid(raw) {
		return text, err
	}
	if strings.HasPrefix(text, "\ufeff") {
		return text, errors.New("not valid JSON: it starts with a byte-order mark; remove it")
	}
	// The parser's own message is left out, because it quotes from the payload.
	fault := &json.SyntaxError{}
	errors.As(json.Unmarshal(raw, new(json.RawMessage)), &fault)
	return text, fmt.Errorf("not valid JSON at byte %d (%d bytes)", fault.Offset, len(text))
}

// checkBeyondSyntax finds the faults that encoding/json lets pass.
func checkBeyondSyntax(text string) error {
	if !utf8.ValidString(text) {
		return fmt.Errorf("not valid JSON: it is not valid UTF-8 (%d bytes)", len(text))
	}
	if strings.Count(text, "[")+strings.Count(text, "{") > maxDepth && depthOf(text) > maxDepth {
		return fmt.Errorf("not valid JSON: deeper than %d levels (%d bytes)", maxDepth, len(text))
	}
	return nil
}

func depthOf(text string) int {
	depth, deepest, inString := 0, 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString:
			if c == '\\' {
				i++
			}
		case c == '[' || c == '{':
			if depth++; depth > deepest {
				deepest = depth
			}
		case c == ']' || c == '}':
			depth--
		}
	}
	return deepest
}

// hasBrokenText reports whether a string that encoding/json takes from the value is not UTF-8.
func hasBrokenText(value reflect.Value, level int) bool {
	// The bound ends a cycle through fields that the encoder skips. Pointers and interfaces count as levels here.
	if !value.IsValid() || level > 4*maxDepth || value.Kind() == reflect.Pointer && value.IsNil() {
		return false
	}
	if value.CanInterface() {
		switch custom := value.Interface().(type) {
		case json.Marshaler:
			return false
		case encoding.TextMarshaler:
			text, _ := custom.MarshalText()
			return !utf8.Valid(text)
		}
	}
	broken := false
	switch value.Kind() {
	case reflect.String:
		broken = !utf8.ValidString(value.String())
	case reflect.Pointer, reflect.Interface:
		broken = hasBrokenText(value.Elem(), level+1)
	case reflect.Slice, reflect.Array:
		for i := 0; i < value.Len() && !broken; i++ {
			broken = hasBrokenText(value.Index(i), level+1)
		}
	case reflect.Map:
		for member := value.MapRange(); !broken && member.Next(); {
			broken = hasBrokenText(member.Key(), level+1) || hasBrokenText(member.Value(), level+1)
		}
	case reflect.Struct:
		for i := 0; i < value.NumField() && !broken; i++ {
			field := value.Type().Field(i)
			written := (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-"
			broken = written && hasBrokenText(value.Field(i), level+1)
		}
	}
	return broken
}
