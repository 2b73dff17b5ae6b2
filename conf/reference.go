package conf

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

// referenceIntro is the introduction of the generated reference page.
const referenceIntro = "# cluster.toml reference\n\n" +
	"<!-- Generated from conf/schema.go by `make generate`. Do not edit. -->\n\n" +
	"`cluster.toml` configures the whole cluster. This page lists every key; any other key is an error.\n" +
	"Slurm's name for a setting is given in parentheses. The smallest valid file is:\n\n" +
	"```toml\n[[node]]\nnames = \"n[1-4]\"\ncpus = 8\nmemory = \"16G\"\n```\n\n" +
	"Run `muster conf init` to generate a starter file, `muster conf check` to validate a file, and\n" +
	"`muster conf show --defaults` to print all defaults.\n\n" +
	"## Value types\n\n" +
	"| Type | Format |\n|---|---|\n"

// valueTypes describes the types whose names do not explain their format.
var valueTypes = []struct{ name, format string }{
	{"size", "MB (2^20 bytes), or a string with a unit: `4000M`, `64G`, `1T`"},
	{"time", "seconds, or a string with a unit: `30s`, `5m`, `2h`, `7d`"},
	{"time (ms)", "milliseconds, or a string with a unit: `250ms`, `1s`"},
	{"time limit", "minutes, a time with a unit such as `2d`, or a string in one of Slurm's formats: `1:30:00`, `1-00:00:00`, `UNLIMITED`"},
	{"list", "an array; a single string is accepted as a list of one"},
}

// Defaults returns a cluster file that lists every key with its default. Keys without a default
// are commented out.
func Defaults() string {
	var b strings.Builder
	b.WriteString("# All cluster.toml keys and their defaults. Keys without a default are commented out.\n")
	for _, t := range tableDocs() {
		if t.name != "" {
			// Arrays of tables have no entries by default, so they are commented out.
			b.WriteString("\n" + commentPrefix(t.array) + t.header() + "\n")
		}
		for _, f := range t.fields {
			text, set := f.Tag.Lookup("default")
			if !set {
				fmt.Fprintf(&b, "# %s =\n", f.Tag.Get("toml"))
				continue
			}
			fmt.Fprintf(&b, "%s%s = %s\n", commentPrefix(t.array), f.Tag.Get("toml"), defaultText(f, text))
		}
	}
	return b.String()
}

func commentPrefix(on bool) string {
	if on {
		return "# "
	}
	return ""
}

// Reference returns the cluster.toml reference page in Markdown.
func Reference() string {
	var b strings.Builder
	b.WriteString(referenceIntro)
	for _, t := range valueTypes {
		fmt.Fprintf(&b, "| %s | %s |\n", t.name, t.format)
	}
	b.WriteString("\nNode lists are hostlist expressions, such as `n[1-4,7]` or `row[0-1]_n[01-16]`.\n")
	for _, t := range tableDocs() {
		title := "Top-level keys"
		if t.name != "" {
			title = "`" + t.header() + "`"
		}
		b.WriteString("\n## " + title + "\n\n")
		if t.doc != "" {
			b.WriteString(t.doc + "\n\n")
		}
		b.WriteString("| Key | Type | Default | Description |\n|---|---|---|---|\n")
		for _, f := range t.fields {
			text, set := f.Tag.Lookup("default")
			shown := ""
			if set {
				shown = "`" + defaultText(f, text) + "`"
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", f.Tag.Get("toml"), typeName(f.Type), shown, f.Tag.Get("doc"))
		}
	}
	return b.String()
}

// tableDoc describes one TOML table for the reference page.
type tableDoc struct {
	name   string // "" for the top level
	array  bool
	doc    string
	fields []reflect.StructField // keys only, without nested tables
}

func (t tableDoc) header() string {
	if t.array {
		return "[[" + t.name + "]]"
	}
	return "[" + t.name + "]"
}

// tableDocs returns the schema's tables in order, starting with the top level.
func tableDocs() []tableDoc { return describeTable(tableDoc{}, reflect.TypeFor[schema]()) }

// describeTable returns t with the keys of the struct type table, followed by the tables nested in
// it.
func describeTable(t tableDoc, table reflect.Type) []tableDoc {
	var nested []tableDoc
	for f := range table.Fields() {
		child := tableDoc{name: joinPath(t.name, f.Tag.Get("toml")), doc: f.Tag.Get("doc")}
		inner := f.Type
		if inner.Kind() == reflect.Slice {
			child.array = true
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Struct {
			nested = append(nested, describeTable(child, inner)...)
		} else {
			t.fields = append(t.fields, f)
		}
	}
	return append([]tableDoc{t}, nested...)
}

// defaultText formats a field's default as a TOML value.
func defaultText(f reflect.StructField, text string) string {
	if f.Type.Kind() == reflect.Bool {
		return text
	}
	if s, ok := defaultValue(reflect.New(f.Type).Elem(), text).(string); ok {
		return quote(s)
	}
	return text
}

// typeName returns the name of a schema type on the reference page.
func typeName(t reflect.Type) string {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch t {
	case reflect.TypeFor[megabytes]():
		return "size"
	case reflect.TypeFor[seconds](), reflect.TypeFor[suspendTime]():
		return "time"
	case reflect.TypeFor[millis]():
		return "time (ms)"
	case reflect.TypeFor[timeLimit]():
		return "time limit"
	case reflect.TypeFor[exitCodes]():
		return "exit codes"
	case reflect.TypeFor[ports]():
		return "port"
	case reflect.TypeFor[count]():
		return "positive number"
	}
	switch t.Kind() {
	case reflect.Slice:
		return "list"
	case reflect.Map:
		return "table"
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "string"
	}
	return "number"
}

func sortedKeys(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }

func zoneExists(name string) bool {
	if name == "" || name == "Local" {
		return false
	}
	_, err := time.LoadLocation(name)
	return err == nil
}
