package conf

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// referenceIntro is the introduction of the generated reference page.
const referenceIntro = "# cluster.toml reference\n\n" +
	"<!-- Generated from the tags of the settings by `make generate`. Do not edit. -->\n\n" +
	"`cluster.toml` configures the whole cluster. This page lists every key; any other key is an error.\n" +
	"Slurm's name for a setting is given in parentheses. The smallest valid file is:\n\n" +
	"```toml\n[[node]]\nnames = \"n[1-4]\"\ncpus = 8\nmemory = \"16G\"\n```\n\n" +
	"Run `muster conf init` to generate a starter file, `muster conf check` to validate a file, and\n" +
	"`muster conf show --defaults` to print all defaults. Where a key has two, the first is the recommended one,\n" +
	"and the other applies with [`defaults = \"slurm\"`](../admin/configuration.md#defaults).\n"

// valueFormats describes the types whose names do not explain their format.
var valueFormats = []struct{ name, format string }{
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
	b.WriteString("# All cluster.toml keys and their defaults. Keys without a default are commented out.\n" +
		"# So are those whose default depends on the key defaults. muster conf check prints their values for a file.\n")
	for _, t := range tableDocs() {
		if t.name != "" {
			// Arrays of tables have no entries by default, so they are commented out.
			b.WriteString("\n" + commentPrefix(t.array) + t.header() + "\n")
		}
		for _, k := range t.keys {
			if k.isRecommended() {
				fmt.Fprintf(&b, "# %s = %s # with defaults = \"slurm\": %s\n", k.name, k.tagText("recommended"), k.slurmText())
			} else if text := k.tagText("default"); text != "" {
				fmt.Fprintf(&b, "%s%s = %s\n", commentPrefix(t.array), k.name, text)
			} else {
				fmt.Fprintf(&b, "# %s =\n", k.name)
			}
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
	b.WriteString("\n## Common keys\n\nMost sites set only these.\n" + keyColumns)
	for _, t := range tableDocs() {
		for _, k := range t.keys {
			if k.Tag.Get("common") != "" {
				writeKeyRow(&b, strings.TrimSpace(t.header()+" "+k.name), &k)
			}
		}
	}
	b.WriteString("\n## Value types\n\n| Type | Format |\n|---|---|\n")
	for _, t := range valueFormats {
		fmt.Fprintf(&b, "| %s | %s |\n", t.name, t.format)
	}
	b.WriteString("\nNode lists are hostlist expressions, such as `n[1-4,7]` or `row[0-1]_n[01-16]`.\n")
	for _, t := range tableDocs() {
		title := "Top-level keys"
		if t.name != "" {
			title = "`" + t.header() + "`"
		}
		b.WriteString("\n## " + title + "\n")
		if t.doc != "" {
			b.WriteString("\n" + t.doc + "\n")
		}
		for i, k := range t.keys {
			if i == 0 || k.subject != t.keys[i-1].subject {
				if k.subject != "" {
					b.WriteString("\n### " + k.subject + "\n")
				}
				b.WriteString(keyColumns)
			}
			writeKeyRow(&b, k.name, &k)
		}
	}
	return b.String()
}

const keyColumns = "\n| Key | Type | Default | Description |\n|---|---|---|---|\n"

func writeKeyRow(b *strings.Builder, name string, k *key) {
	fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", name, k.typeText(), k.defaultText("`"), k.Tag.Get("doc"))
}

// tableDoc describes one TOML table for the reference page.
type tableDoc struct {
	name  string // "" for the top level
	array bool
	doc   string
	keys  []key // grouped by subject, without nested tables
}

func (t tableDoc) header() string {
	if t.name == "" {
		return ""
	}
	if t.array {
		return "[[" + t.name + "]]"
	}
	return "[" + t.name + "]"
}

// tableDocs returns the schema's tables in order, starting with the top level.
func tableDocs() []tableDoc {
	all := keysOf(reflect.TypeFor[schema]())
	var docs []tableDoc
	for _, table := range tables {
		t := tableDoc{name: table.name, doc: table.doc}
		subjects := []string{""}
		for _, k := range all {
			if k.isTableArray() && k.path() == t.name {
				t.array = true
				t.keys = keysOf(k.Type.Elem())
			} else if !k.isTableArray() && k.table == t.name {
				t.keys = append(t.keys, k)
				subjects = append(subjects, k.subject)
			}
		}
		slices.SortStableFunc(t.keys, func(a, b key) int { return slices.Index(subjects, a.subject) - slices.Index(subjects, b.subject) })
		docs = append(docs, t)
	}
	return docs
}

// defaultText describes the key's defaults, each between two marks. It returns "" if there is none.
func (k *key) defaultText(mark string) string {
	switch text := k.tagText("default"); {
	case k.isRecommended():
		return mark + k.tagText("recommended") + mark + "; Slurm's: " + mark + k.slurmText() + mark
	case text != "":
		return mark + text + mark
	}
	return ""
}

// slurmText formats Slurm's default of a key with a recommended value. Only lists have no default tag.
func (k *key) slurmText() string { return cmp.Or(k.tagText("default"), "[]") }

// tagText formats a default or recommended tag as a TOML value, or returns "" if there is none.
func (k *key) tagText(name string) string {
	switch value := k.tagValue(name).(type) {
	case string:
		return quote(value)
	case []any:
		var items []string
		for _, item := range value {
			items = append(items, quote(fmt.Sprint(item)))
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	return k.Tag.Get(name)
}

// typeText describes the key's type and range.
func (k *key) typeText() string {
	if k.isList() {
		return "list"
	}
	return strings.TrimSuffix(k.syntax.name+", "+k.rangeText(), ", ")
}
