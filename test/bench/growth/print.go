package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
)

// printRows prints a Markdown table of the costs of the commands at two sizes, and returns how many commands failed.
func printRows(out io.Writer, commands []string, usual, large []cost) (failed int) {
	fmt.Fprintln(out, "| Command | CPU, s | Ratio | Elapsed, s | Command's peak, MB | Ratio | Controller's peak, MB | Ratio |")
	fmt.Fprintln(out, "|---|---|---|---|---|---|---|---|")
	for i, command := range commands {
		a, b := usual[i], large[i]
		command = strings.ReplaceAll(command, "|", `\|`)
		if err := cmp.Or(a.err, b.err); err != nil {
			failed++
			fmt.Fprintf(out, "| `%s` | **failed:** %s |\n", command, strings.Join(strings.Fields(err.Error()), " "))
			continue
		}
		fmt.Fprintf(out, "| `%s` | %s | %.2f → %.2f | %s | %s |\n", command,
			formatGrowth("%.3f", a.cpu.Seconds(), b.cpu.Seconds()), a.elapsed.Seconds(), b.elapsed.Seconds(),
			formatGrowth("%.0f", a.commandMB, b.commandMB), formatGrowth("%.0f", a.controllerMB, b.controllerMB))
	}
	return failed
}

// formatGrowth formats two cells: both values, and their ratio, which is bold if it is above allowedGrowth.
func formatGrowth(verb string, usual, large float64) string {
	ratio := fmt.Sprintf("%.1f", large/usual)
	if large > allowedGrowth*usual {
		ratio = "**" + ratio + "**"
	}
	return fmt.Sprintf(verb+" → "+verb+" | %s", usual, large, ratio)
}
