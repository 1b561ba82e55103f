package waybill

import (
	"encoding/json"
	"math/big"
	"regexp"
	"strings"
)

// compare tells a duplicate from a conflict. The trace, remark, attempts and due time are no part of the content.
func compare(given, stored *row) Result {
	for i := colNo; i <= colHeaders; i++ {
		same := given[i] == stored[i]
		if !same && (i == colPayload || i == colHeaders) {
			same = sameJSON(given[i], stored[i], i == colHeaders)
		}
		if !same {
			return Result{Status: Conflict, Field: columns[i].name}
		}
	}
	return Result{Status: Duplicate}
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
