// Package table lays out tables for a terminal or as CSV.
//
// A table is written as for text/tabwriter: consecutive lines with tabs between their cells, the first of
// which is the header. If it is too wide for the terminal, headers and long cells wrap, and columns that
// still do not fit continue in another table below. Nothing is ever cut off.
package table

import (
	"bytes"
	"io"
	"os"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/term"
	eastasian "golang.org/x/text/width"
)

const (
	gap = 2 // between columns
	// wrapWidth is the width up to which a cell is not wrapped. It holds a time with milliseconds.
	wrapWidth = 24
	// breakAfter holds the characters after which a cell may wrap.
	breakAfter = " _,"
)

// Size returns the columns and lines of the terminal that w writes to. Both are 0 if it is not a terminal or its
// size is unknown.
func Size(w io.Writer) (width, height int) {
	if f, ok := w.(*os.File); ok {
		width, height, _ = term.GetSize(int(f.Fd())) // 0 after an error
	}
	return width, height
}

// Width returns the width of Size.
func Width(w io.Writer) int {
	width, _ := Size(w)
	return width
}

// Writer collects text until Flush.
type Writer struct {
	out  io.Writer
	keys int
	text bytes.Buffer
}

// NewWriter returns a Writer that fits its tables to out, if that is a terminal. keys is as for Format.
func NewWriter(out io.Writer, keys int) *Writer { return &Writer{out: out, keys: keys} }

// Write implements io.Writer. It never fails.
func (w *Writer) Write(p []byte) (int, error) { return w.text.Write(p) }

// Row writes one line of a table.
func (w *Writer) Row(cells ...string) { w.text.WriteString(strings.Join(cells, "\t") + "\n") }

// Flush writes the collected text.
func (w *Writer) Flush() error {
	defer w.text.Reset()
	_, err := io.WriteString(w.out, Format(w.text.String(), Width(w.out), w.keys))
	return err
}

// Format aligns the tables in text, and fits them to a width unless that is 0. Lines without a tab are not
// changed. The first keys columns identify a row, and are repeated if a table is divided.
func Format(text string, width, keys int) string {
	var out strings.Builder
	var rows [][]string
	flush := func() {
		out.WriteString(layOut(rows, width, keys))
		rows = nil
	}
	for line := range strings.Lines(text) {
		if strings.Contains(line, "\t") {
			rows = append(rows, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
			continue
		}
		flush()
		out.WriteString(line)
	}
	flush()
	return out.String()
}

// column holds the cells of a column, beginning with the header.
type column []string

// runeWidth returns the number of terminal columns that r occupies, like wcwidth(3).
func runeWidth(r rune) int {
	switch kind := eastasian.LookupRune(r).Kind(); {
	case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		return 0
	case kind == eastasian.EastAsianWide || kind == eastasian.EastAsianFullwidth:
		return 2
	}
	return 1
}

func textWidth(text string) (width int) {
	for _, r := range text {
		width += runeWidth(r)
	}
	return width
}

// widest returns the width of the longest of the cells.
func widest(cells []string) (width int) {
	for _, cell := range cells {
		width = max(width, textWidth(cell))
	}
	return width
}

// minWidth returns the width below which the column is hard to read.
func (c column) minWidth() int {
	headerWords := strings.FieldsFunc(c[0], func(r rune) bool { return strings.ContainsRune(breakAfter, r) })
	header := min(widest(headerWords)+1, widest(c[:1])) // a word is followed by its separator
	return max(1, min(max(header, widest(c[1:])), wrapWidth))
}

func layOut(rows [][]string, width, keys int) string {
	if len(rows) == 0 {
		return ""
	}
	aligned := align(rows)
	if width <= 0 || widest(strings.Split(aligned, "\n")) <= width {
		return aligned
	}
	var columns []column
	for r, row := range rows {
		for c, cell := range row {
			if c == len(columns) {
				columns = append(columns, make(column, len(rows)))
			}
			columns[c][r] = cell
		}
	}
	keys = min(keys, len(columns)-1)
	var parts []string
	for rest := columns[keys:]; len(rest) > 0; {
		n := 1
		for n < len(rest) && totalWidth(minWidths(slices.Concat(columns[:keys], rest[:n+1]))) <= width {
			n++
		}
		parts = append(parts, wrapColumns(slices.Concat(columns[:keys], rest[:n]), width))
		rest = rest[n:]
	}
	return strings.Join(parts, "\n")
}

// align pads all cells but the last of each row. As in text/tabwriter, which cannot measure wide characters, a column
// ends at a row that has no such cell in it.
func align(rows [][]string) string {
	var out strings.Builder
	var widths []int
	for r, row := range rows {
		last := len(row) - 1
		widths = widths[:min(len(widths), last)]
		line := ""
		for c, cell := range row[:last] {
			if c == len(widths) {
				widths = append(widths, 0)
				for i := r; i < len(rows) && c < len(rows[i])-1; i++ {
					widths[c] = max(widths[c], textWidth(rows[i][c]))
				}
			}
			line += cell + strings.Repeat(" ", widths[c]-textWidth(cell)+gap)
		}
		out.WriteString(strings.TrimRight(line+row[last], " ") + "\n")
	}
	return out.String()
}

func minWidths(columns []column) []int {
	widths := make([]int, len(columns))
	for i, c := range columns {
		widths[i] = c.minWidth()
	}
	return widths
}

func totalWidth(widths []int) int {
	total := gap * (len(widths) - 1)
	for _, width := range widths {
		total += width
	}
	return total
}

// fitWidths divides a width among columns. Spare room goes to long cells first, and then to headers.
func fitWidths(columns []column, width int) []int {
	widths := minWidths(columns)
	for totalWidth(widths) > width && slices.Max(widths) > 1 {
		widths[slices.Index(widths, slices.Max(widths))]--
	}
	for _, firstRow := range []int{1, 0} {
		for i, c := range columns {
			widths[i] += max(0, min(widest(c[firstRow:])-widths[i], width-totalWidth(widths)))
		}
	}
	return widths
}

// wrapColumns returns a table of the given columns, whose cells wrap as far as necessary.
func wrapColumns(columns []column, width int) string {
	widths := fitWidths(columns, width)
	var rows [][]string
	for r := range columns[0] {
		first := len(rows)
		for i, c := range columns {
			for n, part := range Wrap(c[r], widths[i]) {
				if first+n == len(rows) {
					rows = append(rows, make([]string, len(columns)))
				}
				rows[first+n][i] = part
			}
		}
	}
	return align(rows)
}

// Wrap divides text into lines of at most the given width, unless that is 0.
func Wrap(text string, width int) []string {
	var lines []string
	rest := []rune(text)
	for width > 0 {
		end := fittingRunes(rest, width)
		if end == len(rest) {
			break
		}
		for i := end; i > 0 && rest[end] != ' '; i-- {
			if strings.ContainsRune(breakAfter, rest[i-1]) && strings.TrimSpace(string(rest[:i])) != "" {
				end = i
				break
			}
		}
		lines = append(lines, strings.TrimRight(string(rest[:end]), " "))
		rest = rest[end:]
		for len(rest) > 0 && rest[0] == ' ' {
			rest = rest[1:]
		}
	}
	return append(lines, string(rest))
}

// fittingRunes returns how many runes fit into a width. The first always does, so that wrapping makes progress.
func fittingRunes(text []rune, width int) int {
	for i, r := range text {
		width -= runeWidth(r)
		if width < 0 && i > 0 {
			return i
		}
	}
	return len(text)
}
