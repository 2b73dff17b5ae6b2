package table

import (
	"encoding/csv"
	"io"
	"strconv"
	"strings"
)

// WriteCSV writes rows as RFC 4180 describes. A cell that a spreadsheet would run as a formula gets a leading
// apostrophe, as OWASP recommends against CSV injection.
func WriteCSV(w io.Writer, rows [][]string) error {
	safe := make([][]string, len(rows))
	for i, row := range rows {
		for _, cell := range row {
			safe[i] = append(safe[i], defuse(cell))
		}
	}
	return csv.NewWriter(w).WriteAll(safe)
}

// defuse also covers the text after a semicolon or a tab, where spreadsheets in many locales begin a new cell.
func defuse(cell string) string {
	if _, err := strconv.ParseFloat(cell, 64); err == nil || cell == "-" {
		return cell
	}
	var out strings.Builder
	isStart := true
	for _, r := range cell {
		if isStart && strings.ContainsRune("=+-@", r) {
			out.WriteByte('\'')
		}
		out.WriteRune(r)
		isStart = strings.ContainsRune(";\t\r\n", r) || isStart && (r == ' ' || r == '"')
	}
	return out.String()
}
