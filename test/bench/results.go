package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
)

type unit string

// Less is better in every unit but perSecond.
const (
	perSecond             unit = "/s"
	milliseconds          unit = "ms"
	millisecondsPerSecond unit = "ms/s"
	lineCount             unit = "lines"
)

// result is one measurement of one run.
type result struct {
	System string
	Name   string
	Value  float64
	Unit   unit
}

// appendResults appends results to a file, as one JSON object per line.
func appendResults(path string, results []result) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	enc := json.NewEncoder(f)
	for _, r := range results {
		err = cmp.Or(err, enc.Encode(r))
	}
	return errors.Join(err, f.Close())
}

// printComparison compares the results that appendResults has written to a file.
func printComparison(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var results []result
	for dec := json.NewDecoder(f); ; {
		var r result
		if err := dec.Decode(&r); err == io.EOF {
			break
		} else if err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}
		results = append(results, r)
	}
	table, err := compare(results)
	fmt.Print(table)
	return err
}

// compare returns a Markdown table of the measurements that both of two systems have. It shows the
// median and range of the runs, and how many times better the first system's median is.
func compare(results []result) (string, error) {
	type measurement struct {
		name string
		unit unit
	}
	var systems []string
	var order []measurement
	values := map[measurement]map[string][]float64{}
	for _, r := range results {
		if !slices.Contains(systems, r.System) {
			systems = append(systems, r.System)
		}
		m := measurement{r.Name, r.Unit}
		if values[m] == nil {
			values[m] = map[string][]float64{}
			order = append(order, m)
		}
		values[m][r.System] = append(values[m][r.System], r.Value)
	}
	if len(systems) != 2 {
		return "", fmt.Errorf("want the results of two systems, got %q", systems)
	}
	var table strings.Builder
	fmt.Fprintf(&table, "| Measurement | %s | %s | Times better |\n|---|---|---|---|\n", systems[0], systems[1])
	for _, m := range order {
		first, second := values[m][systems[0]], values[m][systems[1]]
		if first == nil || second == nil {
			continue
		}
		fmt.Fprintf(&table, "| %s (%s) | %s | %s | %s |\n", m.name, m.unit, formatRuns(first), formatRuns(second),
			formatRatio(median(first), median(second), m.unit))
	}
	return table.String(), nil
}

// median returns the middle value, or the mean of the two middle values. values must not be empty.
func median[T ~int64 | ~float64](values []T) T {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// formatRatio formats how many times better first is than second. It is empty if either is zero.
func formatRatio(first, second float64, u unit) string {
	if first == 0 || second == 0 {
		return ""
	}
	if u != perSecond {
		first, second = second, first
	}
	return fmt.Sprintf("%.2f", first/second)
}

func formatRuns(values []float64) string {
	return fmt.Sprintf("%s (%s to %s)", formatValue(median(values)), formatValue(slices.Min(values)), formatValue(slices.Max(values)))
}

// formatValue formats v with at least two significant digits if it is 0.1 or more.
func formatValue(v float64) string {
	decimals := 0
	if v < 1 {
		decimals = 2
	} else if v < 10 {
		decimals = 1
	}
	return strconv.FormatFloat(v, 'f', decimals, 64)
}
