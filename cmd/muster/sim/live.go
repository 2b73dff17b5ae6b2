package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/accounting"
	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/conf"
	"muster/conf/scriptfile"
	"muster/conf/settings"
	"muster/ctld/store/restore"
	"muster/internal/wire"
	"muster/job"
	"muster/sched/sim"
	"muster/slurm"
)

func simLiveCommand() *cli.Command {
	return &cli.Command{
		Name:  "live",
		Usage: "predict when a running cluster's pending jobs will start, and how a change would affect them",
		UsageText: "muster sim live [--from BACKUP] [--conf cluster.toml] [--accounts FILE] [--add N --like NODE] [--submit 'run=1h -- -N 4 -t 2:00:00']... [--runtime-percent PERCENT]\n\n" +
			"Without --from, the state is fetched from the cluster, which requires root on a controller or login host.\nThe cluster is not modified.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "from", Usage: "read the state from a muster backup `FILE` instead of the running cluster"},
			&cli.StringFlag{Name: "conf", Usage: "simulate applying this cluster `FILE`"},
			accountsFlag(),
			&cli.IntFlag{Name: "add", Usage: "simulate adding `N` nodes (requires --like)"},
			&cli.StringFlag{Name: "like", Usage: "existing `NODE` that the added nodes are copies of"},
			&cli.GenericFlag{Name: "submit", Value: &scenarioLines{}, Usage: "simulate submitting the jobs of a scenario `LINE` (see docs/admin/simulator.md); repeatable"},
			&cli.IntFlag{Name: "runtime-percent", Value: 100, Usage: "assume that jobs run for this `PERCENT` of their time limit"},
			cmdline.FormatFlag("table", "csv", "json"),
			cmdline.UnstableJSONFlag(),
		},
		Action: simLive,
	}
}

// scenarioLines collects the values of --submit. A cli.StringSlice would split them at commas.
type scenarioLines []string

// Set implements flag.Value.
func (s *scenarioLines) Set(line string) error {
	*s = append(*s, line)
	return nil
}

// String implements flag.Value.
func (s *scenarioLines) String() string { return strings.Join(*s, "\n") }

func simLive(c *cli.Context) error {
	format, err := cmdline.Format(c)
	if err != nil {
		return err
	}
	if err := cmdline.CheckArgs(c, 0, 0, "none"); err != nil {
		return err
	}
	percent := c.Int("runtime-percent")
	if percent < 1 || percent > 100 {
		return fmt.Errorf("--runtime-percent: %d, want 1 to 100", percent)
	}
	snapshot, err := readState(c.Context, c.String("from"))
	if err != nil {
		return err
	}
	live, err := sim.ReadLive(snapshot)
	if err != nil {
		return err
	}
	w, err := parseWhatIf(c, live)
	if err != nil {
		return err
	}
	before, err := sim.Run(live.Setup(nil, nil, percent))
	if err != nil {
		return err
	}
	a := liveReport{At: convert.Time(live.Now()), Now: summarizeLive(live, before)}
	var after *sim.Result
	if w.changed {
		setup := live.Setup(w.cluster, w.tasks, percent)
		setup.Accounts = w.accounts
		after, err = sim.Run(setup)
		if err != nil {
			return err
		}
		summary := summarizeLive(live, after)
		a.Changed = &summary
	}
	a.Jobs = liveJobs(live, before, after)
	return writeLive(os.Stdout, format, &a)
}

// readState returns the serialized state from the backup at path, or from the running cluster if path is empty.
func readState(ctx context.Context, path string) ([]byte, error) {
	if path == "" {
		return FetchState()
	}
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	snap, err := restore.ReadState(ctx, in)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var state bytes.Buffer
	err = snap.WriteSnapshot(&state)
	return state.Bytes(), err
}

// FetchState returns the serialized state of the running cluster.
func FetchState() ([]byte, error) {
	var state bytes.Buffer
	client, err := api.Connect()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	errComplete := errors.New("the state is complete")
	_, err = client.Do(api.MethodBackup.NewCall(nil), func(part []byte) error {
		p := new(api.BackupPart)
		if err := wire.Decode(part, p); err != nil {
			return err
		}
		if p.Kind == api.BackupState {
			state.Write(p.Data)
		} else if state.Len() > 0 {
			return errComplete // the rest is far larger
		}
		return nil
	})
	if errors.Is(err, errComplete) {
		err = nil
	}
	return state.Bytes(), err
}

// whatIf holds the hypothetical changes to simulate.
type whatIf struct {
	changed  bool
	cluster  *settings.Cluster // nil means the current configuration
	accounts []accounting.Change
	tasks    []sim.Task
}

func parseWhatIf(c *cli.Context, live *sim.Live) (*whatIf, error) {
	w := &whatIf{}
	cluster := live.Cluster()
	if path := c.String("conf"); path != "" {
		text, err := scriptfile.ReadClusterFile(path)
		if err != nil {
			return nil, fmt.Errorf("read cluster file: %w", err)
		}
		file, err := conf.ParseNext(path, text, &cluster)
		if err != nil {
			return nil, err
		}
		cluster = file.Cluster
		w.cluster = &cluster
	}
	if n := c.Int("add"); n != 0 || c.IsSet("like") {
		if n < 1 || c.String("like") == "" {
			return nil, errors.New("--add N and --like NODE must be used together, with N at least 1")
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
		var skipped int
		w.tasks, skipped = sim.Tasks(trace, &cluster, sim.Options{})
		if skipped > 0 {
			return nil, fmt.Errorf("--submit: %d of the jobs are larger than the cluster", skipped)
		}
	}
	var err error
	w.accounts, err = loadAccounts(c.String("accounts"), live.Registry(), &cluster)
	if err != nil {
		return nil, err
	}
	w.changed = w.cluster != nil || len(w.tasks) > 0 || c.IsSet("accounts")
	return w, nil
}

// liveReport is the --format json output of sim live. Times are in seconds after At.
type liveReport struct {
	At      v1.Time      `json:"time"`
	Now     liveSummary  `json:"now"`
	Changed *liveSummary `json:"changed,omitempty"`
	Jobs    []liveJob    `json:"jobs"`
}

// liveSummary summarizes one simulation run.
type liveSummary struct {
	Starts    int     `json:"starts"`
	Never     int     `json:"never_start"`
	MeanStart float64 `json:"mean_start_seconds"`
	LastStart float64 `json:"last_start_seconds"`
}

// liveJob holds the predicted start times of a pending or hypothetical job.
type liveJob struct {
	Job       string   `json:"job"`
	Partition string   `json:"partition"`
	Start     *float64 `json:"start_seconds,omitempty"` // nil if the job never starts or is hypothetical
	Changed   *float64 `json:"changed_start_seconds,omitempty"`
	// Never and ChangedNever are the pending reason of a job that never starts in that run.
	Never        string `json:"never_starts,omitempty"`
	ChangedNever string `json:"changed_never_starts,omitempty"`
}

func summarizeLive(live *sim.Live, r *sim.Result) liveSummary {
	s := liveSummary{Never: r.Unstarted}
	for _, e := range live.Predictions(r) {
		at := float64(e.Start-live.Now()) / 1000
		s.Starts++
		s.MeanStart += at
		s.LastStart = max(s.LastStart, at)
	}
	s.MeanStart /= float64(max(1, s.Starts))
	return s
}

// liveJobs lists the jobs by their start time in the baseline simulation. Jobs that never start
// follow, and jobs added by the simulated changes come last.
func liveJobs(live *sim.Live, before, after *sim.Result) []liveJob {
	list := []liveJob{}
	indexByName := map[string]int{}
	entry := func(name, partition string) *liveJob {
		i, ok := indexByName[name]
		if !ok {
			i = len(list)
			indexByName[name] = i
			list = append(list, liveJob{Job: name, Partition: partition})
		}
		return &list[i]
	}
	strandedEntry := func(j *job.Job) *liveJob {
		return entry(pendingName(j), strings.Join(j.Request.Partitions, ","))
	}
	seconds := func(start job.Time) *float64 {
		s := float64(start-live.Now()) / 1000
		return &s
	}
	for _, p := range live.Predictions(before) {
		entry(taskName(p.Job, p.Index), p.Partition).Start = seconds(p.Start)
	}
	for _, s := range before.Stranded {
		strandedEntry(s.Job).Never = s.Reason.String()
	}
	if after == nil {
		return list
	}
	for _, p := range live.Predictions(after) {
		entry(taskName(p.Job, p.Index), p.Partition).Changed = seconds(p.Start)
	}
	for _, s := range after.Stranded {
		strandedEntry(s.Job).ChangedNever = s.Reason.String()
	}
	return list
}

// taskName formats the ID of a job, or of a task of an array.
func taskName(id job.ID, index uint32) string {
	if index == job.NoTask {
		return fmt.Sprint(id)
	}
	return fmt.Sprintf("%d_%d", id, index)
}

// pendingName formats the ID of a pending record as squeue does.
func pendingName(j *job.Job) string {
	if j.IsArrayMeta() {
		return fmt.Sprintf("%d_[%s]", j.Array.JobID, slurm.AbbreviateIndices(j.Array.Pending))
	}
	return taskName(cmp.Or(j.Array.JobID, j.ID), j.Array.Task)
}

func writeLive(w io.Writer, format string, a *liveReport) error {
	switch format {
	case "json":
		return cmdline.WriteUnstableJSON(w, a)
	case "csv", "table":
	default:
		return fmt.Errorf("--format: %q, want table, csv or json", format)
	}
	lines := [][]string{{"job", "partition", "start"}}
	if a.Changed != nil {
		lines[0] = append(lines[0], "changed", "sooner")
	}
	cell := func(s *float64, neverReason string) string {
		switch {
		case s == nil && neverReason != "":
			return "never (" + neverReason + ")"
		case s == nil:
			return "-"
		case format == "csv":
			return strconv.FormatFloat(*s, 'f', -1, 64)
		}
		return formatSeconds(*s)
	}
	for i := range a.Jobs {
		j := &a.Jobs[i]
		line := []string{j.Job, j.Partition, cell(j.Start, j.Never)}
		if a.Changed != nil {
			var sooner *float64
			if j.Start != nil && j.Changed != nil {
				d := *j.Start - *j.Changed
				sooner = &d
			}
			line = append(line, cell(j.Changed, j.ChangedNever), cell(sooner, ""))
		}
		lines = append(lines, line)
	}
	if err := writeColumns(w, lines, format == "csv"); err != nil || format == "csv" {
		return err
	}
	return writeSummaries(w, a)
}

// writeSummaries prints the summaries of both runs as a table.
func writeSummaries(w io.Writer, a *liveReport) error {
	lines := [][]string{{"", "starts", "never", "mean start", "last start"}}
	add := func(name string, s *liveSummary) {
		lines = append(lines, []string{name, fmt.Sprint(s.Starts), fmt.Sprint(s.Never), formatSeconds(s.MeanStart), formatSeconds(s.LastStart)})
	}
	add("current", &a.Now)
	if a.Changed != nil {
		add("changed", a.Changed)
	}
	if _, err := fmt.Fprintf(w, "\nsimulated from %s, with run times based on time limits:\n", a.At.Local().Format(time.RFC3339)); err != nil {
		return err
	}
	return writeColumns(w, lines, false)
}
