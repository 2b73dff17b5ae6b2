package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/conf"
	"muster/ctld/recovery"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/sched/sim"
)

func simLiveCommand() *cli.Command {
	return &cli.Command{
		Name:  "live",
		Usage: "tell when the waiting jobs of a running cluster start, and when they would if something were changed",
		UsageText: "muster sim live [--from BACKUP] [--conf cluster.toml] [--add N --like NODE] [--submit 'run=1h -- -N 4 -t 2:00:00']... [--use PERCENT]\n\n" +
			"Without --from it asks the cluster for its state, which only root on a controller's or login host gets. Nothing is changed there.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "from", Usage: "file that muster backup has written, instead of the running cluster"},
			&cli.StringFlag{Name: "conf", Usage: "what if this were the cluster file"},
			&cli.IntFlag{Name: "add", Usage: "what if there were so many nodes more"},
			&cli.StringFlag{Name: "like", Usage: "node that those of --add are like"},
			&cli.GenericFlag{Name: "submit", Value: &scenarioLines{}, Usage: "what if this were submitted: a line of a scenario (docs/simulator.md)"},
			&cli.IntFlag{Name: "use", Value: 100, Usage: "how much of their limits jobs run, in per cent"},
			formatFlag("table", "csv", "json"),
		},
		Action: simLive,
	}
}

// scenarioLines gathers the values of --submit. A cli.StringSlice would cut them at commas.
type scenarioLines []string

// Set implements flag.Value.
func (s *scenarioLines) Set(line string) error {
	*s = append(*s, line)
	return nil
}

// String implements flag.Value.
func (s *scenarioLines) String() string { return strings.Join(*s, "\n") }

func simLive(c *cli.Context) error {
	if err := arguments(c, 0, 0, "none"); err != nil {
		return err
	}
	if use := c.Int("use"); use < 1 || use > 100 {
		return fmt.Errorf("--use: %d, want per cent from 1 to 100", use)
	}
	snapshot, err := liveState(c.String("from"))
	if err != nil {
		return err
	}
	live, err := sim.ReadLive(snapshot)
	if err != nil {
		return err
	}
	w, err := whatIf(c, live)
	if err != nil {
		return err
	}
	before, err := sim.Run(live.Setup(nil, nil, c.Int("use")))
	if err != nil {
		return err
	}
	a := liveAnswer{At: isoTime(live.Now()), Now: sideOf(live, before)}
	var after *sim.Result
	if w.changed {
		if after, err = sim.Run(live.Setup(w.cluster, w.tasks, c.Int("use"))); err != nil {
			return err
		}
		side := sideOf(live, after)
		a.Changed = &side
	}
	a.Jobs = liveJobs(live, before, after)
	return writeLive(os.Stdout, c.String("format"), &a)
}

// liveState is the state of a backup, or of the running cluster.
func liveState(path string) ([]byte, error) {
	var state bytes.Buffer
	take := func(p *api.BackupPart) error {
		if p.Kind == api.BackupState {
			state.Write(p.Data)
		}
		return nil
	}
	if path != "" {
		in, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer in.Close()
		if err := recovery.Read(in, take); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		return state.Bytes(), nil
	}
	client, err := api.Connect()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	_, err = client.Do(&api.Call{Method: api.MethodBackup}, func(part []byte) error {
		p := new(api.BackupPart)
		if err := wire.Decode(part, p); err != nil {
			return err
		}
		return take(p)
	})
	return state.Bytes(), err
}

// changes are what is to be tried.
type changes struct {
	changed bool
	cluster *partition.Cluster // nil: that in force
	tasks   []sim.Task
}

func whatIf(c *cli.Context, live *sim.Live) (*changes, error) {
	w := &changes{}
	cluster := live.Cluster()
	if path := c.String("conf"); path != "" {
		file, err := conf.Load(path)
		if err != nil {
			return nil, err
		}
		cluster, w.cluster = file.Cluster, &cluster
	}
	if n := c.Int("add"); n != 0 || c.IsSet("like") {
		if n < 1 || c.String("like") == "" {
			return nil, errors.New("--add N and --like NODE go together: how many nodes more, and which node they are like")
		}
		if err := live.Grow(&cluster, n, c.String("like")); err != nil {
			return nil, err
		}
		w.cluster = &cluster
	}
	if lines := c.String("submit"); lines != "" {
		trace, err := readScenario([]byte(lines))
		if err != nil {
			return nil, fmt.Errorf("--submit: %w", err)
		}
		var left int
		w.tasks, left = sim.Tasks(trace, &cluster, sim.Options{})
		if left > 0 {
			return nil, fmt.Errorf("--submit: %d of the jobs are larger than the cluster", left)
		}
	}
	w.changed = w.cluster != nil || len(w.tasks) > 0
	return w, nil
}

// liveAnswer is what --format json prints. Times are in seconds from the moment.
type liveAnswer struct {
	At      string    `json:"at"`
	Now     liveSide  `json:"now"`
	Changed *liveSide `json:"changed,omitempty"`
	Jobs    []liveJob `json:"jobs"`
}

// liveSide sums up one run.
type liveSide struct {
	Starts    int     `json:"starts"`
	Never     int     `json:"never_start"`
	MeanStart float64 `json:"mean_start_s"`
	LastStart float64 `json:"last_start_s"`
}

// liveJob is a job that waits, or that would be submitted.
type liveJob struct {
	Job       string   `json:"job"`
	Partition string   `json:"partition"`
	Start     *float64 `json:"start_s"` // null: it does not start, or is not there
	Changed   *float64 `json:"changed_start_s,omitempty"`
}

func isoTime(t job.Time) string { return time.UnixMilli(int64(t)).Format(time.RFC3339) }

func sideOf(live *sim.Live, r *sim.Result) liveSide {
	s := liveSide{Never: r.Unstart}
	for _, e := range live.Expected(r) {
		at := float64(e.Start-live.Now()) / 1000
		s.Starts++
		s.MeanStart += at
		s.LastStart = max(s.LastStart, at)
	}
	s.MeanStart /= float64(max(1, s.Starts))
	return s
}

// liveJobs lists the jobs by their start as things are; what would be submitted comes last.
func liveJobs(live *sim.Live, before, after *sim.Result) []liveJob {
	list := []liveJob{}
	at := map[string]int{}
	place := func(e *sim.Expected) *liveJob {
		name := fmt.Sprint(e.Job)
		if e.Index != job.NoTask {
			name = fmt.Sprintf("%d_%d", e.Job, e.Index)
		}
		i, ok := at[name]
		if !ok {
			i = len(list)
			at[name] = i
			list = append(list, liveJob{Job: name, Partition: e.Partition})
		}
		return &list[i]
	}
	seconds := func(e *sim.Expected) *float64 {
		s := float64(e.Start-live.Now()) / 1000
		return &s
	}
	for _, e := range live.Expected(before) {
		place(&e).Start = seconds(&e)
	}
	if after != nil {
		for _, e := range live.Expected(after) {
			place(&e).Changed = seconds(&e)
		}
	}
	return list
}

func writeLive(w io.Writer, format string, a *liveAnswer) error {
	switch format {
	case "json":
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(a)
	case "csv", "table":
	default:
		return fmt.Errorf("--format: %q, want table, csv or json", format)
	}
	lines := [][]string{{"job", "partition", "start"}}
	if a.Changed != nil {
		lines[0] = append(lines[0], "changed", "sooner")
	}
	word := func(s *float64) string {
		switch {
		case s == nil:
			return "-"
		case format == "csv":
			return strconv.FormatFloat(*s, 'f', -1, 64)
		}
		return span(*s)
	}
	for i := range a.Jobs {
		j := &a.Jobs[i]
		line := []string{j.Job, j.Partition, word(j.Start)}
		if a.Changed != nil {
			var sooner *float64
			if j.Start != nil && j.Changed != nil {
				d := *j.Start - *j.Changed
				sooner = &d
			}
			line = append(line, word(j.Changed), word(sooner))
		}
		lines = append(lines, line)
	}
	if err := writeColumns(w, lines, format == "csv"); err != nil || format == "csv" {
		return err
	}
	return writeSides(w, a)
}

// writeSides sums up both runs for people.
func writeSides(w io.Writer, a *liveAnswer) error {
	lines := [][]string{{"", "starts", "never", "mean start", "last start"}}
	add := func(name string, s *liveSide) {
		lines = append(lines, []string{name, fmt.Sprint(s.Starts), fmt.Sprint(s.Never), span(s.MeanStart), span(s.LastStart)})
	}
	add("as it is", &a.Now)
	if a.Changed != nil {
		add("changed", a.Changed)
	}
	if _, err := fmt.Fprintf(w, "\nfrom %s on, if jobs use their limits as said:\n", a.At); err != nil {
		return err
	}
	return writeColumns(w, lines, false)
}

// span is a time in seconds for people: whole seconds, in hours and minutes.
func span(seconds float64) string {
	text := (time.Duration(seconds) * time.Second).String()
	if strings.HasSuffix(text, "m0s") {
		return strings.TrimSuffix(text, "0s")
	}
	return text
}
