// Command growth finds the features whose cost grows faster than their input.
//
// table.toml lists workloads, each with the commands that a user would run on it. growth builds each
// workload on a fresh development cluster, at its usual size and at ten times that, and prints what each
// command costs. To cover a new feature, add a line to the table.
package main

import (
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"

	"github.com/BurntSushi/toml"
)

const (
	// factor is the ratio of the two sizes of a workload.
	factor = 10
	// allowedGrowth is the ratio of the costs above which a row is marked.
	allowedGrowth = 13
)

//go:embed table.toml
var tableText string

// table is the content of table.toml, which explains the fields.
type table struct {
	Start     string     // starts the cluster
	Prelude   string     // precedes every script
	Workloads []workload `toml:"workload"`
}

type workload struct {
	Name  string
	Unit  string
	Size  int
	Setup string
	Rows  []string
}

type settings struct {
	bin         string
	controllers int
	workloads   *regexp.Regexp
	divisor     int
}

func main() {
	s := settings{workloads: regexp.MustCompile("")}
	flag.StringVar(&s.bin, "bin", "bin", "directory of Muster's programs")
	flag.IntVar(&s.controllers, "controllers", 1, "number of controllers")
	flag.IntVar(&s.divisor, "divide", 1, "divide all sizes by this number")
	flag.TextVar(s.workloads, "workloads", s.workloads, "run only the workloads whose names match this expression")
	flag.Parse()
	if err := run(os.Stdout, s); err != nil {
		fmt.Fprintln(os.Stderr, "growth:", err)
		os.Exit(1)
	}
}

func run(out io.Writer, s settings) error {
	if os.Geteuid() != 0 {
		return errors.New("run it as root, so that the nodes confine jobs as they do in production")
	}
	var t table
	if _, err := toml.Decode(tableText, &t); err != nil {
		return fmt.Errorf("read table.toml: %w", err)
	}
	selected := slices.DeleteFunc(t.Workloads, func(w workload) bool { return !s.workloads.MatchString(w.Name) })
	if len(selected) == 0 {
		return fmt.Errorf("no workload in table.toml matches %q", s.workloads)
	}
	tools, err := buildTools()
	if err != nil {
		return err
	}
	defer os.RemoveAll(tools)
	failed := 0
	for _, w := range selected {
		usual := max(w.Size/s.divisor, 2)
		var costs [2][]cost
		for i, size := range []int{usual, factor * usual} {
			if costs[i], err = measure(s, tools, &t, w, size); err != nil {
				return fmt.Errorf("%s with %d %s: %w", w.Name, size, w.Unit, err)
			}
		}
		fmt.Fprintf(out, "\n## %s: %d and %d %s\n\n", w.Name, usual, factor*usual, w.Unit)
		failed += printRows(out, w.Rows, costs[0], costs[1])
	}
	if failed > 0 {
		return fmt.Errorf("%d rows failed", failed)
	}
	return nil
}
