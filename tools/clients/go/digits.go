package waybill

import (
	"context"
	"encoding/json"
	"log"
	"strconv"
	"strings"
)

// safeDigits is how many decimal digits a double always keeps.
const safeDigits = 15

// warnOfRounding logs the outbox's first event that has a number which MySQL's JSON type rounds.
func (o *Outbox) warnOfRounding(ctx context.Context, tx Executor, rows []row) error {
	for i := 0; i < len(rows) && !o.hasMetRounding.Load(); i++ {
		if !losesDigits(rows[i][colPayload]) && !losesDigits(rows[i][colHeaders]) {
			continue
		}
		jsonColumns, err := o.named["rounds"].query(ctx, tx, 1)
		if err != nil {
			return err
		}
		if !o.hasMetRounding.Swap(true) && len(jsonColumns) > 0 {
			log.Printf("waybill: event %q: a number in it loses digits (further such events are not named): MySQL's "+
				"JSON type rounds numbers to about 16 digits, except 64-bit integers; write longer ones as strings, "+
				"or make biz_outbox_event.event_payload LONGTEXT",
				rows[i][colNo])
		}
	}
	return nil
}

func losesDigits(text string) bool { return hasLongDigits(text) && hasNumber(text, isRounded) }

// hasLongDigits is a quick test that reads only about every sixteenth byte of most payloads.
func hasLongDigits(text string) bool {
	for at := safeDigits; at < len(text); at += safeDigits + 1 {
		for run := 0; isDigit(text[at]) || text[at] == '.'; at-- {
			if run++; run > safeDigits {
				return true
			}
		}
	}
	return false
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// hasNumber reports whether a number of valid JSON passes the test.
func hasNumber(text string, test func(number string) bool) bool {
	inString := false
	for at := 0; at < len(text); at++ {
		switch c := text[at]; {
		case c == '\\':
			at++
		case c == '"':
			inString = !inString
		case !inString && (c == '-' || isDigit(c)):
			end := len(text) - len(strings.TrimLeft(text[at:], "0123456789.eE+-"))
			if test(text[at:end]) {
				return true
			}
			at = end - 1
		}
	}
	return false
}

func isRounded(number string) bool {
	if len(number) <= safeDigits || integerOf(json.Number(number)) != nil {
		return false
	}
	value, err := strconv.ParseFloat(number, 64)
	return err != nil || significantDigits(strconv.FormatFloat(value, 'e', -1, 64)) != significantDigits(number)
}

func isBeyondDoubles(number string) bool {
	_, err := strconv.ParseFloat(number, 64)
	return err != nil
}

func significantDigits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
