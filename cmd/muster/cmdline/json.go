package cmdline

import (
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"

	v1 "muster/api/v1"
)

// JSONFlag returns the --json flag that every query has. List the command's document in ctld/http/rest/commands.go.
func JSONFlag() cli.Flag { return &cli.BoolFlag{Name: "json", Usage: "print JSON"} }

// UnstableJSONFlag is JSONFlag for a command that calls WriteUnstableJSON.
func UnstableJSONFlag() cli.Flag {
	return &cli.BoolFlag{Name: "json", Usage: "print JSON (unstable: it may change in any release)"}
}

// PrintJSON prints the output of --json. It fails unless document is of a type of package api/v1, or points to one.
func PrintJSON(c *cli.Context, document any) error {
	return writeStableJSON(c.App.Writer, document, "  ")
}

// WriteJSONLine is like PrintJSON for one line of a stream.
func WriteJSONLine(w io.Writer, document any) error { return writeStableJSON(w, document, "") }

// WriteUnstableJSON is like PrintJSON, but accepts any value. The command's help must call its JSON unstable.
func WriteUnstableJSON(w io.Writer, value any) error { return writeJSON(w, value, "  ") }

func writeStableJSON(w io.Writer, document any, indent string) error {
	if reflect.Indirect(reflect.ValueOf(document)).Type().PkgPath() != reflect.TypeFor[v1.Time]().PkgPath() {
		return fmt.Errorf("print JSON: %T is not a document of api/v1; report this bug", document)
	}
	return writeJSON(w, document, indent)
}

func writeJSON(w io.Writer, value any, indent string) error {
	var encoded, escaped strings.Builder
	encoder := json.NewEncoder(&encoded)
	encoder.SetIndent("", indent)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return err
	}
	// The encoder does not escape the C1 control characters, with which a job could control the terminal.
	for _, r := range encoded.String() {
		if r != '\n' && unicode.IsControl(r) {
			fmt.Fprintf(&escaped, `\u%04x`, r)
		} else {
			escaped.WriteRune(r)
		}
	}
	_, err := io.WriteString(w, escaped.String())
	return err
}

// List returns items, but an empty list in place of nil, which JSON would show as null.
func List[T any](items []T) []T { return append([]T{}, items...) }
