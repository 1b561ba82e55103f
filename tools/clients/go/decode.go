package waybill

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
)

// decode is json.Unmarshal, but puts a json.Number into an interface where a float64 would round an integer.
func decode(body []byte, target any) error {
	if text := string(body); !hasLongDigits(text) || !json.Valid(body) || !hasNumber(text, isUnsafeInteger) {
		return json.Unmarshal(body, target)
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	err := decoder.Decode(target)
	// The type of one member must not depend on whether another is large.
	floatRestorer{}.visit(reflect.ValueOf(target))
	return err
}

func isUnsafeInteger(number string) bool {
	if len(number) <= safeDigits || strings.ContainsAny(number, ".eE") {
		return false
	}
	_, err := strconv.ParseInt(number, 10, 54)
	return err != nil
}

// floatRestorer turns the json.Numbers in interfaces into float64s, unless they are unsafe integers. It holds the
// pointers and maps that it has followed, because a target may refer to itself.
type floatRestorer map[reference]bool

type reference struct {
	kind    reflect.Type
	address uintptr
}

var unmarshaler = reflect.TypeOf((*json.Unmarshaler)(nil)).Elem()

func (seen floatRestorer) visit(value reflect.Value) {
	if !value.IsValid() || reflect.PointerTo(value.Type()).Implements(unmarshaler) {
		return // Such a type has chosen its numbers itself.
	}
	if kind := value.Kind(); kind == reflect.Pointer || kind == reflect.Map {
		at := reference{value.Type(), value.Pointer()}
		if seen[at] {
			return
		}
		seen[at] = true
	}
	switch value.Kind() {
	case reflect.Interface:
		seen.visitInterface(value)
	case reflect.Pointer:
		seen.visit(value.Elem())
	case reflect.Slice, reflect.Array:
		for i := 0; i < value.Len(); i++ {
			seen.visit(value.Index(i))
		}
	case reflect.Struct:
		for i := 0; i < value.NumField(); i++ {
			if field := value.Type().Field(i); (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-" {
				seen.visit(value.Field(i))
			}
		}
	case reflect.Map:
		for members := value.MapRange(); value.CanInterface() && members.Next(); {
			member := reflect.New(value.Type().Elem()).Elem() // A map's own values cannot be changed in place.
			member.Set(members.Value())
			seen.visit(member)
			value.SetMapIndex(members.Key(), member)
		}
	}
}

func (seen floatRestorer) visitInterface(value reflect.Value) {
	if !value.CanSet() || value.NumMethod() > 0 {
		return
	}
	number, isNumber := value.Interface().(json.Number)
	if !isNumber {
		seen.visit(value.Elem())
	} else if float, err := number.Float64(); err == nil && !isUnsafeInteger(string(number)) {
		value.Set(reflect.ValueOf(float))
	}
}
