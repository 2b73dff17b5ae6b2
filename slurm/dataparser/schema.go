package dataparser

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// Schema is a schema in an OpenAPI 3.0 description. The zero Schema allows any value.
type Schema struct {
	Ref        string             `json:"$ref,omitempty"`
	Type       string             `json:"type,omitempty"`
	Format     string             `json:"format,omitempty"`
	Nullable   bool               `json:"nullable,omitempty"`
	Items      *Schema            `json:"items,omitempty"`
	Properties map[string]*Schema `json:"properties,omitempty"`
	Required   []string           `json:"required,omitempty"`
}

// Describe returns the schema of the document that example writes in a version. The elements of a list
// are merged. A list without elements counts as a list of strings.
func Describe(version Version, example func(*Writer)) (*Schema, error) {
	var text bytes.Buffer
	w := NewWriter(&text, false)
	w.Version = version
	w.Compact()
	example(w)
	_ = w.Close() // a Buffer does not fail
	decoder := json.NewDecoder(&text)
	decoder.UseNumber()
	var document any
	if err := decoder.Decode(&document); err != nil {
		return nil, fmt.Errorf("decode the example of a response: %w", err)
	}
	s := &Schema{}
	s.allow(document)
	return s, nil
}

// allow extends s to cover a decoded JSON value.
func (s *Schema) allow(value any) {
	switch v := value.(type) {
	case nil:
		s.Nullable = true
	case bool:
		s.Type = "boolean"
	case string:
		s.Type = "string"
	case json.Number:
		if strings.Contains(v.String(), ".") {
			*s = Schema{Type: "number", Format: "double"}
		} else if s.Type != "number" {
			*s = Schema{Type: "integer", Format: "int64"}
		}
	case []any:
		s.Type = "array"
		if s.Items == nil {
			s.Items = &Schema{Type: "string"}
		}
		for _, item := range v {
			s.Items.allow(item)
		}
	case map[string]any:
		s.Type = "object"
		if s.Properties == nil {
			s.Properties = map[string]*Schema{}
		}
		for key, item := range v {
			if s.Properties[key] == nil {
				s.Properties[key] = &Schema{}
			}
			s.Properties[key].allow(item)
		}
	}
}
