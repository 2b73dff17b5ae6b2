package message

import (
	"encoding/json"
	"errors"
	"strings"

	"muster/slurm/dataparser"
)

// Describe returns the schema of the body that convert reads. It runs convert on an Object that has no
// values and instead records which fields are read, and how. A field that is only ignored or rejected has no
// type.
func Describe(convert func(*Object)) *dataparser.Schema {
	o := &Object{report: &report{}, schema: &dataparser.Schema{Type: "object"}}
	convert(o)
	return o.schema
}

// declare records a field of an Object that is being described, and returns its schema.
func (o *Object) declare(key string, s *dataparser.Schema) *dataparser.Schema {
	parent := o.schema
	for {
		if parent.Properties == nil {
			parent.Type = "object"
			parent.Properties = map[string]*dataparser.Schema{}
		}
		first, rest, isNested := strings.Cut(key, "/")
		old := parent.Properties[first]
		switch {
		case !isNested && old != nil && old.Type != "":
			return old
		case !isNested:
			parent.Properties[first] = s
			return s
		case old == nil:
			parent.Properties[first] = &dataparser.Schema{}
		}
		parent = parent.Properties[first]
		key = rest
	}
}

// schemaOf returns the main type that a converter accepts, which it finds by trying values.
func schemaOf(convert converter) *dataparser.Schema {
	accepts := func(value any) bool {
		_, err := convert(value)
		return err == nil || errors.Is(err, errUnset)
	}
	word := &dataparser.Schema{Type: "string"}
	number := &dataparser.Schema{Type: "integer", Format: "int64"}
	switch {
	case accepts([]any{map[string]any{"type": "cpu", "count": json.Number("1")}}):
		item := &dataparser.Schema{Type: "object", Properties: map[string]*dataparser.Schema{"type": word, "name": word, "id": number, "count": number}}
		return &dataparser.Schema{Type: "array", Items: item}
	case accepts([]any{}):
		return &dataparser.Schema{Type: "array", Items: word}
	case accepts(map[string]any{"number": json.Number("0.5")}):
		return &dataparser.Schema{Type: "number", Format: "double"}
	case accepts(map[string]any{"number": json.Number("1")}):
		return number
	case accepts(true) && !accepts("word"):
		return &dataparser.Schema{Type: "boolean"}
	}
	return word
}
