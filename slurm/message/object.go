// Package message converts the JSON request bodies of Slurm's REST API into the requests of the RPCs
// that sbatch, scontrol and scancel make.
//
// Tables map each field of a message onto an option of sbatch or a field of scontrol. No field is dropped
// silently: a field without effect or with an unknown name yields a warning, and a field whose absence
// would change the outcome yields an error.
package message

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"muster/slurm/dataparser"
)

// Limits on a request body and on the warnings about it.
const (
	maxDepth    = 50
	maxWarnings = 100
)

// Kind classifies an Error.
type Kind uint8

// Kinds of Error.
const (
	Malformed          Kind = iota // the body is not a JSON object
	WrongType                      // a value has the wrong type or is not one of the choices
	Invalid                        // the fields do not form a valid request
	Unsupported                    // Muster cannot honor a field
	Denied                         // a field names another user
	MissingScript                  // a job has no script
	MissingEnvironment             // a job has no environment
	MissingDirectory               // a job has no working directory
)

// Error is a mistake in a request body.
type Error struct {
	Kind Kind
	Path string // such as "job/time_limit"; "" for the whole body
	Text string
}

// Error implements error.
func (e *Error) Error() string {
	if e.Path == "" {
		return e.Text
	}
	return e.Path + ": " + e.Text
}

// Warning reports a field that had no effect.
type Warning struct {
	Path string
	Text string
}

// Object is a JSON object in a request body. Reading a field removes it, so the fields that remain at the
// end are unknown. Reads do not return errors; finish returns the first error in the body.
type Object struct {
	path   string // "" or ends in a slash
	fields map[string]any
	report *report
	schema *dataparser.Schema // set only by Describe
}

// report collects the findings about all objects of a body.
type report struct {
	err      error
	warnings []Warning
}

// Parse parses a request body. The error is an *Error.
func Parse(body []byte) (*Object, error) {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	var value any
	err := decoder.Decode(&value)
	if errors.Is(err, io.EOF) {
		return nil, &Error{Text: "the request body is empty; send a JSON object"}
	}
	if err != nil {
		return nil, &Error{Text: "the request body is not valid JSON: " + err.Error()}
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return nil, &Error{Text: "the request body has data after its JSON value"}
	}
	if exceedsDepth(value, maxDepth) {
		return nil, &Error{Text: fmt.Sprintf("the request body is nested more than %d levels deep", maxDepth)}
	}
	fields, ok := value.(map[string]any)
	if !ok {
		return nil, &Error{Text: "the request body must be a JSON object, not " + describe(value)}
	}
	return &Object{fields: fields, report: &report{}}, nil
}

// FromQuery returns an object that holds the named query parameters. Repeated values form a list.
func FromQuery(query map[string][]string, names []string) *Object {
	fields := map[string]any{}
	for _, name := range names {
		if values, ok := query[name]; ok {
			fields[name] = strings.Join(values, ",")
		}
	}
	return &Object{fields: fields, report: &report{}}
}

func exceedsDepth(value any, limit int) bool {
	var children []any
	switch v := value.(type) {
	case []any:
		children = v
	case map[string]any:
		children = slices.Collect(maps.Values(v))
	default:
		return false
	}
	return limit == 0 || slices.ContainsFunc(children, func(child any) bool { return exceedsDepth(child, limit-1) })
}

// Warnings returns the warnings about the whole body so far.
func (o *Object) Warnings() []Warning { return o.report.warnings }

func (o *Object) warnf(key, format string, args ...any) {
	r := o.report
	switch {
	case len(r.warnings) < maxWarnings:
		r.warnings = append(r.warnings, Warning{Path: o.path + key, Text: fmt.Sprintf(format, args...)})
	case len(r.warnings) == maxWarnings:
		r.warnings = append(r.warnings, Warning{Text: "Further warnings are omitted"})
	}
}

func (o *Object) failf(kind Kind, key, format string, args ...any) {
	if o.report.err == nil && o.schema == nil {
		o.report.err = &Error{Kind: kind, Path: strings.TrimSuffix(o.path+key, "/"), Text: fmt.Sprintf(format, args...)}
	}
}

// take removes and returns a field, or returns nil. Slashes in key select nested objects.
func (o *Object) take(key string) any {
	if o.schema != nil {
		o.declare(key, &dataparser.Schema{})
		return nil
	}
	fields := o.fields
	names := strings.Split(key, "/")
	last := len(names) - 1
	for i, name := range names[:last] {
		nested, ok := fields[name].(map[string]any)
		if !ok && fields[name] != nil {
			o.failf(WrongType, strings.Join(names[:i+1], "/"), "expected an object, not %s", describe(fields[name]))
		}
		fields = nested
	}
	value := fields[names[last]]
	delete(fields, names[last])
	return value
}

// read takes a field and converts it. isSet is false if the field is absent, null or invalid.
func (o *Object) read(key string, convert converter) (text string, isSet bool) {
	if o.schema != nil {
		o.declare(key, schemaOf(convert))
	}
	value := o.take(key)
	if value == nil {
		return "", false
	}
	text, err := convert(value)
	if errors.Is(err, errUnset) {
		return "", false
	}
	if err != nil {
		o.failf(WrongType, key, "%v", err)
		return "", false
	}
	return text, true
}

// get is like read but returns "" for a field that is not set.
func (o *Object) get(key string, convert converter) string {
	text, _ := o.read(key, convert)
	return text
}

// list takes a list of strings.
func (o *Object) list(key string) []string {
	if o.schema != nil {
		o.declare(key, schemaOf(csv))
	}
	list, err := toStrings(o.take(key))
	if err != nil {
		o.failf(WrongType, key, "%v", err)
	}
	return list
}

// flags takes a list of flags, or a comma-separated string, and returns the flags in upper case.
func (o *Object) flags(key string) []string {
	return splitList(strings.ToUpper(o.get(key, csv)))
}

// object takes a nested object. It returns nil if there is none.
func (o *Object) object(key string) *Object {
	if o.schema != nil {
		return &Object{report: o.report, schema: o.declare(key, &dataparser.Schema{Type: "object"})}
	}
	return o.child(key, o.take(key))
}

// objects takes a list of at most limit objects.
func (o *Object) objects(key string, limit int) []*Object {
	if o.schema != nil {
		list := o.declare(key, &dataparser.Schema{Type: "array", Items: &dataparser.Schema{Type: "object"}})
		return []*Object{{report: o.report, schema: list.Items}}
	}
	value := o.take(key)
	items, ok := value.([]any)
	if !ok && value != nil {
		o.failf(WrongType, key, "expected a list, not %s", describe(value))
	}
	if len(items) > limit {
		o.failf(Invalid, key, "the list has more than %d entries", limit)
		return nil
	}
	var list []*Object
	for i, item := range items {
		if child := o.child(key+"/"+strconv.Itoa(i), item); child != nil {
			list = append(list, child)
		}
	}
	return list
}

func (o *Object) child(key string, value any) *Object {
	fields, ok := value.(map[string]any)
	if !ok && value != nil {
		o.failf(WrongType, key, "expected an object, not %s", describe(value))
	}
	if !ok {
		return nil
	}
	return &Object{path: o.path + key + "/", fields: fields, report: o.report}
}

// ignore takes fields that have no effect, and warns about each that holds a value.
func (o *Object) ignore(reason string, keys ...string) {
	for _, key := range keys {
		if !isZero(o.take(key)) {
			o.warnf(key, "Ignoring field %q: %s", key, reason)
		}
	}
}

// reject takes fields that Muster cannot honor, and fails if one holds a value.
func (o *Object) reject(reason string, keys ...string) {
	for _, key := range keys {
		if !isZero(o.take(key)) {
			o.failf(Unsupported, key, "this field is not supported: %s", reason)
		}
	}
}

// finish warns about the remaining fields, as slurmrestd does, and returns the first error in the body.
func (o *Object) finish() error {
	for _, key := range slices.Sorted(maps.Keys(o.fields)) {
		if fields, ok := o.fields[key].(map[string]any); ok {
			_ = o.child(fmt.Sprintf("%.80s", key), fields).finish() // the error is returned below
			continue
		}
		key = fmt.Sprintf("%.80s", key)
		o.warnf(key, "Ignoring unknown field %q", o.path+key)
	}
	return o.report.err
}
