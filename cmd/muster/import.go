package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/slurm/sacctfile"
	"muster/cmd/muster/cmdline"
	"muster/internal/wire"
	"muster/job"
)

func importCommand() *cli.Command {
	return &cli.Command{
		Name:  "import",
		Usage: "import Slurm job history from sacct -P output, or node events from sacctmgr",
		UsageText: "muster import [--zone ZONE] [--no-charge] [--skip] FILE\n" +
			"   For jobs, create FILE with: SLURM_TIME_FORMAT=%s sacct -a -D -P --format=ALL --delimiter=$'\\x1f' -S 2000-01-01 -E now\n" +
			"   For node downtime: SLURM_TIME_FORMAT=%s sacctmgr -P show event All_Time format=Cluster,NodeName,TimeStart,TimeEnd,State,Reason,User,TRES\n" +
			"   Records that were already imported are skipped, so the import can be repeated.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "zone", Usage: "time `ZONE` of the times in the file, such as Europe/Berlin (default: this host's)"},
			&cli.BoolFlag{Name: "no-charge", Usage: "do not count the jobs' usage toward fair share and usage limits"},
			&cli.BoolFlag{Name: "skip", Usage: "skip jobs that cannot be parsed, reporting each on standard error, instead of stopping"},
		},
		Action: importHistory,
	}
}

func importHistory(c *cli.Context) error {
	if err := cmdline.CheckArgs(c, 1, 1, "a file"); err != nil {
		return err
	}
	zone := time.Local
	if name := c.String("zone"); name != "" {
		var err error
		zone, err = time.LoadLocation(name)
		if err != nil {
			return fmt.Errorf("--zone: %w", err)
		}
	}
	f, err := os.Open(c.Args().First())
	if err != nil {
		return err
	}
	defer f.Close()
	pool, err := newImportPool()
	if err != nil {
		return err
	}
	i := &importer{
		send: pool.send, skip: c.Bool("skip"), stderr: c.App.ErrWriter,
		batch: &api.ImportRequest{Name: filepath.Base(f.Name()), Charge: !c.Bool("no-charge")},
	}
	in := bufio.NewReaderSize(f, 1<<20)
	if head, _ := in.Peek(256); sacctfile.IsEvents(firstLine(head)) {
		ongoing, err := i.importEvents(f, in, zone)
		sum, failed := pool.close()
		if err == nil {
			err = failed
		}
		if err == nil {
			fmt.Fprintf(c.App.Writer, "%d events imported, %d already present, %d still ongoing%s\n", sum.Imported, sum.Duplicates, ongoing, expiredSuffix(&sum))
		}
		return err
	}
	err = i.importJobs(in, zone)
	sum, failed := pool.close()
	if err == nil {
		err = failed
	}
	fmt.Fprintf(c.App.Writer, "%d jobs imported, %d already present, %d not finished, %d invalid%s\n", sum.Imported, sum.Duplicates, i.running, i.invalid, expiredSuffix(&sum))
	return err
}

// importer parses a history file and sends it in batches.
type importer struct {
	send             func(*api.ImportRequest) error
	table            *sacctfile.Table
	batch            *api.ImportRequest
	size             int // encoded size of batch, in bytes
	skip             bool
	stderr           io.Writer
	running, invalid int
}

// maxBatchBytes limits the size of a batch. It is below api.MaxImportBytes by more than one job.
const maxBatchBytes = 128 << 10

// expiredSuffix returns the end of the summary line for records older than the retention period,
// or "" if there were none.
func expiredSuffix(sum *api.ImportReply) string {
	if sum.Expired == 0 {
		return ""
	}
	return fmt.Sprintf(", %d skipped as older than the retention period in cluster.toml", sum.Expired)
}

func firstLine(text []byte) string {
	line, _, _ := strings.Cut(string(text), "\n")
	return line
}

// importEvents sends the output of sacctmgr show event and returns the number of events that had
// not ended. The cluster counts as in service until the file's modification time.
func (i *importer) importEvents(f *os.File, in io.Reader, zone *time.Location) (ongoing int, err error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	list, ongoing, err := sacctfile.ParseEvents(in, zone, job.NewTime(info.ModTime().Truncate(time.Second)))
	if err != nil {
		return 0, err
	}
	name := i.batch.Name
	for part := range slices.Chunk(list, api.MaxImportJobs) {
		if err := i.send(&api.ImportRequest{Name: name, Events: part}); err != nil {
			return 0, err
		}
		name = ""
	}
	return ongoing, nil
}

func (i *importer) importJobs(in *bufio.Reader, zone *time.Location) error {
	lineNumber, first := 0, 0
	var lines []string // lines of the current job
	currentJob := ""
	for {
		line, err := in.ReadString('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		lineNumber++
		if line == "" {
			break
		}
		if i.table == nil {
			i.table, err = sacctfile.ParseHeader(line, zone)
			if err != nil {
				return err
			}
			continue
		}
		raw := i.table.JobID(line)
		continuesJob := raw != "" && raw == currentJob && i.table.IsStep(line)
		if len(lines) > 0 && !continuesJob {
			if err := i.addJob(first, lines); err != nil {
				return err
			}
			lines = lines[:0]
		}
		if len(lines) == 0 {
			currentJob = raw
			first = lineNumber
		}
		lines = append(lines, line)
	}
	if len(lines) > 0 {
		if err := i.addJob(first, lines); err != nil {
			return err
		}
	}
	if i.table == nil {
		return errors.New("the file is empty")
	}
	return i.flush()
}

// addJob parses a job from its lines and adds it to the batch, first sending the batch if it is
// full.
func (i *importer) addJob(line int, lines []string) error {
	j, err := i.table.ParseJob(lines)
	switch {
	case errors.Is(err, sacctfile.ErrRunning):
		i.running++
		return nil
	case err != nil && i.skip:
		i.invalid++
		fmt.Fprintf(i.stderr, "line %d: %v\n", line, err)
		return nil
	case err != nil:
		i.invalid++
		return errors.Join(fmt.Errorf("line %d: %w; use --skip to skip such jobs", line, err), i.flush())
	}
	size := len(wire.Encode(nil, j))
	if size > maxBatchBytes {
		j.Request.SubmitLine = strings.ToValidUTF8(j.Request.SubmitLine[:min(len(j.Request.SubmitLine), 1024)], "")
		j.Steps = nil
		fmt.Fprintf(i.stderr, "line %d: record exceeds 128 KiB; omitting its steps\n", line)
		size = len(wire.Encode(nil, j))
	}
	if len(i.batch.Jobs) == api.MaxImportJobs || i.size+size > maxBatchBytes {
		if err := i.flush(); err != nil {
			return err
		}
	}
	i.batch.Jobs = append(i.batch.Jobs, *j)
	i.size += size
	return nil
}

func (i *importer) flush() error {
	if len(i.batch.Jobs) == 0 {
		return nil
	}
	if err := i.send(i.batch); err != nil {
		return err
	}
	i.batch = &api.ImportRequest{Jobs: make([]job.Job, 0, api.MaxImportJobs), Charge: i.batch.Charge}
	i.size = 0
	return nil
}
