package migrate

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// table is a TOML table whose keys keep the order in which they were first set.
type table struct {
	header string // such as [policy]; empty for the top-level keys
	keys   []assignment
}

// assignment is a key with its value in TOML syntax.
type assignment struct{ key, literal string }

// set adds a key or replaces its value.
func (t *table) set(key, literal string) {
	if i := slices.IndexFunc(t.keys, func(a assignment) bool { return a.key == key }); i >= 0 {
		t.keys[i].literal = literal
		return
	}
	t.keys = append(t.keys, assignment{key, literal})
}

func (t *table) setString(key, value string)         { t.set(key, stringLiteral(value)) }
func (t *table) setInt(key string, n int64)          { t.set(key, strconv.FormatInt(n, 10)) }
func (t *table) setBool(key string, value bool)      { t.set(key, strconv.FormatBool(value)) }
func (t *table) setList(key string, values []string) { t.set(key, listLiteral(values)) }

// getString returns the value of a key that was set with setString, or "".
func (t *table) getString(key string) string {
	for _, a := range t.keys {
		if a.key == key {
			value, _ := strconv.Unquote(a.literal) // a value of another type yields ""
			return value
		}
	}
	return ""
}

// String returns the table in TOML syntax.
func (t *table) String() string {
	var b strings.Builder
	if t.header != "" {
		b.WriteString(t.header + "\n")
	}
	for _, a := range t.keys {
		b.WriteString(a.key + " = " + a.literal + "\n")
	}
	return b.String()
}

// stringLiteral returns value as a TOML string.
func stringLiteral(value string) string {
	// Go escapes most ASCII control characters and invalid UTF-8 in ways that TOML lacks.
	return strconv.Quote(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\t' {
			return unicode.ReplacementChar
		}
		return r
	}, value))
}

// listLiteral returns values as a TOML array of strings.
func listLiteral(values []string) string {
	quoted := make([]string, len(values))
	for i, v := range values {
		quoted[i] = stringLiteral(v)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
