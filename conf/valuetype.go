package conf

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"muster/health"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
)

// valueType is the syntax of a key's value.
type valueType struct {
	name string // on the reference page
	// parse converts a TOML value. Its error describes the accepted forms.
	parse       func(raw any) (reflect.Value, error)
	yieldsSlice bool
	// format, if set, shows a parsed value in a diff, so that equivalent spellings compare equal.
	format func(value any) string
}

// valueTypes holds the values of the type tag.
var valueTypes = map[string]valueType{
	"seconds":      newType("time", parseSeconds, formatValue),
	"milliseconds": newType("time (ms)", parseMilliseconds, formatValue),
	"minutes":      newType("time limit", parseMinutes, formatOr(uint32(job.Unlimited), "UNLIMITED")),
	"megabytes":    newType("size", parseMegabytes, formatValue),
	"bytes":        newType("size", parseBytes, func(n any) string { return formatValue(n.(uint64) >> 20) }),
	"count":        newType("positive number", parseCount, nil),
	"counts":       newType("list", parseCounts, nil),
	// A negated field is true if its key is false. This is for a default of true that a zero struct must have too.
	"negated": newType("true or false", parseNegated, nil),

	"path":               textType(parsePath),
	"path pattern":       textType(parsePathPattern),
	"pattern":            textType(parsePattern),
	"command":            textType(func(text string) (string, error) { return parsePath(strings.TrimSpace(text)) }),
	"directory":          textType(parseDirectory),
	"optional directory": textType(optional(parseDirectory)),

	"action":              textType(enum(health.ActionRecord, health.ActionDrain, health.ActionRepair, health.ActionFail)),
	"check":               textType(enum(health.Checks()...)),
	"domain":              textType(parseDomain),
	"error codes":         newType("list", parseErrorCodes, formatValue),
	"exit codes":          newType("exit codes", parseExitCodes, formatValue),
	"fault score":         newType("number", parseFaultScore, nil),
	"health check states": textType(parseHealthCheckStates),
	"hostlist":            textType(parseHostlist),
	"measurement":         textType(optional(health.ParseMeasurement)),
	"mirror":              textType(parseMirror),
	"mount":               textType(func(text string) (job.ContainerMount, error) { return job.ParseContainerMount(text, "") }),
	"mount point":         textType(parseMountPoint),
	"network":             textType(parseNetwork),
	"optional check":      textType(optional(enum(health.Checks()...))),
	"optional severity":   textType(optional(enum(health.Severities()...))),
	"port range":          textType(optional(parsePortRange)),
	"ports":               newType("port", parsePorts, formatValue),
	"price":               textType(parsePrice),
	"registry":            textType(parseRegistry),
	"repair steps":        textType(parseRepairSteps),
	"severity":            textType(enum(health.Severities()...)),
	"suspend state":       textType(partition.ParseSuspendExcState),
	"suspend time":        newType("time", parseSuspendTime, formatOr(partition.NeverSuspend, "INFINITE")),
	"systemd units":       textType(parseSystemdUnits),
	"time zone":           textType(parseTimeZone),
	"TRES weight":         textType(parseTRESWeight),
	"webhook":             textType(optional(parseWebhook)),
	"webhook host":        textType(parseWebhookHost),
}

func parseHostlist(text string) (string, error) {
	if _, err := hostlist.Expand(text); err != nil {
		return "", fmt.Errorf("want a hostlist such as login[1-2]: %w", err)
	}
	return text, nil
}

// typeOf returns the syntax of a field, or the zero value if it has none.
func typeOf(f reflect.StructField) valueType {
	if name, ok := f.Tag.Lookup("type"); ok {
		return valueTypes[name]
	}
	t := f.Type
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if words, ok := f.Tag.Lookup("values"); ok {
		return wordType(t.Kind(), strings.Split(words, ","))
	}
	switch t.Kind() {
	case reflect.String:
		return textType(func(text string) (string, error) { return text, nil })
	case reflect.Bool:
		return newType("true or false", parseBool, nil)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return newType("number", func(v any) (uint64, error) { return parseNumber(v, 1<<t.Bits()-1) }, nil)
	case reflect.Map:
		return valueType{name: "table"}
	}
	return valueType{}
}

func newType[T any](name string, parse func(any) (T, error), format func(any) string) valueType {
	t := valueType{name: name, format: format, yieldsSlice: reflect.TypeFor[T]().Kind() == reflect.Slice}
	t.parse = func(raw any) (reflect.Value, error) {
		value, err := parse(raw)
		return reflect.ValueOf(value), err
	}
	return t
}

// textType returns the type of a value that is written as a string.
func textType[T any](parse func(string) (T, error)) valueType {
	return newType("string", func(raw any) (zero T, _ error) {
		if text, ok := raw.(string); ok {
			return parse(text)
		}
		return zero, fmt.Errorf("want a string, got %s", describe(raw))
	}, nil)
}

// wordType returns the type of a field with a values tag.
func wordType(kind reflect.Kind, words []string) valueType {
	return textType(func(text string) (any, error) {
		word, err := enum(words...)(text)
		switch {
		case kind == reflect.Bool:
			return word != words[0], err
		case kind != reflect.String:
			return slices.Index(words, word), err
		case word == "none":
			return "", err
		}
		return word, err
	})
}

// enum returns a parser that selects the value that prints as its text, ignoring case.
func enum[T any](values ...T) func(string) (T, error) {
	return func(text string) (zero T, _ error) {
		names := make([]string, len(values))
		for i, v := range values {
			names[i] = fmt.Sprint(v)
			if strings.EqualFold(names[i], text) {
				return v, nil
			}
		}
		return zero, fmt.Errorf("unknown value %s%s", describe(text), suggest(text, names))
	}
}

// optional extends a parser to the empty string, which yields the zero value.
func optional[T any](parse func(string) (T, error)) func(string) (T, error) {
	return func(text string) (zero T, _ error) {
		if text == "" {
			return zero, nil
		}
		return parse(text)
	}
}

// formatOr returns a format for numbers of which one has a name.
func formatOr(special uint32, name string) func(any) string {
	return func(value any) string {
		if value == special {
			return name
		}
		return formatValue(value)
	}
}
