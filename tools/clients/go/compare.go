package waybill

import (
	"encoding/json"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

const statusCancelled = "4"

// compare tells a repeat from a conflict. The trace, the remark, the attempts and a delay are no part of the content.
func compare(given, found *row, hasInstant bool) (Status, error) {
	for i := colNo; i <= colHeaders; i++ {
		same := given[i] == found[i]
		if !same && (i == colPayload || i == colHeaders) {
			same = sameJSON(given[i], found[i], i == colHeaders)
		}
		if !same {
			return "", &EventConflictError{given[colNo], columns[i].name}
		}
	}
	if hasInstant && isAnotherTime(micros(given[colDue]), found) {
		return "", &EventConflictError{given[colNo], columns[colDue].name}
	}
	if found[foundStatus] == statusCancelled {
		return Cancelled, nil
	}
	return Duplicate, nil
}

// isAnotherTime ignores a time that has passed, because a relay replaces a due time once it has come.
func isAnotherTime(given int64, found *row) bool {
	if found[foundPassed] != "" && given <= micros(found[foundPassed]) {
		return false
	}
	const second = 1_000_000
	distance := given - micros(found[foundDue])
	return found[foundDue] == "" || distance >= second || distance <= -second
}

// asFound returns a row of this call as the statement find would. The clock has been read if any row has a due time.
func (r *row) asFound(store clock) *row {
	found := *r
	found[foundStatus], found[foundDue], found[foundPassed] = "0", r[colDue], ""
	if store.zone != nil {
		if now := store.due(&Event{}); r[colDue] == "" || micros(r[colDue]) <= micros(now) {
			found[foundPassed] = now
		}
	}
	return &found
}

// micros reads a time of the statements, which only NULL keeps from being an integer.
func micros(text string) int64 {
	value, _ := strconv.ParseInt(text, 10, 64)
	return value
}

func sameJSON(a, b string, areHeaders bool) bool {
	var values [2]any
	for i, text := range [2]string{a, b} {
		decoder := json.NewDecoder(strings.NewReader(keepSurrogates(orElse(text, "{}"))))
		decoder.UseNumber()
		if decoder.Decode(&values[i]) != nil {
			return false
		}
		if headers, ok := values[i].(map[string]any); ok && areHeaders {
			delete(headers, traceParent)
			delete(headers, traceState)
		}
	}
	return sameValue(values[0], values[1])
}

// escapes matches a surrogate pair, half of one or NUL, or else the two characters that begin any other escape.
var escapes = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|\\u(?:d[89a-f]..|0000)|\\.`)

// keepSurrogates spells each half of a surrogate pair that stands alone as NUL and four digits, and NUL likewise.
// The decoder would turn them all into U+FFFD, and make different strings equal.
func keepSurrogates(text string) string {
	return escapes.ReplaceAllStringFunc(text, func(escape string) string {
		if len(escape) != len(`\u0000`) {
			return escape
		}
		return `\u0000` + strings.ToLower(escape[2:])
	})
}

func hasHalfAPair(text string) bool {
	for _, escape := range escapes.FindAllString(text, -1) {
		if len(escape) == len(`\u0000`) && escape != `\u0000` {
			return true
		}
	}
	return false
}

func sameValue(a, b any) bool {
	switch a := a.(type) {
	case json.Number:
		b, ok := b.(json.Number)
		return ok && sameNumber(a, b)
	case []any:
		b, same := b.([]any)
		same = same && len(a) == len(b)
		for i := 0; same && i < len(a); i++ {
			same = sameValue(a[i], b[i])
		}
		return same
	case map[string]any:
		b, ok := b.(map[string]any)
		for key, value := range a {
			if other, found := b[key]; !found || !sameValue(value, other) {
				return false
			}
		}
		return ok && len(a) == len(b)
	}
	return a == b
}

// sameNumber compares integers of 64 bits exactly. Other numbers are compared as doubles, which is what MySQL keeps.
func sameNumber(a, b json.Number) bool {
	if x, y := integerOf(a), integerOf(b); x != nil && y != nil {
		return x.Cmp(y) == 0
	}
	x, errX := a.Float64()
	y, errY := b.Float64()
	return a == b || errX == nil && errY == nil && x == y
}

// integerOf returns nil unless the number is written as an integer and fits 64 bits, signed or unsigned.
func integerOf(number json.Number) *big.Int {
	const longest = len("-9223372036854775808")
	if len(number) <= longest {
		if n, ok := new(big.Int).SetString(string(number), 10); ok && (n.IsInt64() || n.IsUint64()) {
			return n
		}
	}
	return nil
}
