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
	"muster/internal/wire"
	"muster/job"
)

func importCommand() *cli.Command {
	return &cli.Command{
		Name:  "import",
		Usage: "bring the history of a Slurm cluster along, as sacct printed it",
		UsageText: "muster import [--zone ZONE] [--no-charge] [--skip] FILE\n" +
			"   FILE comes from: SLURM_TIME_FORMAT=%s sacct -a -D -P --format=ALL --delimiter=$'\\x1f' -S 2000-01-01 -E now\n" +
			"   or, for when nodes were out of service: SLURM_TIME_FORMAT=%s sacctmgr -P show event All_Time format=Cluster,NodeName,TimeStart,TimeEnd,State,Reason,User,TRES\n" +
			"   What was imported before is passed over, so it may be run again.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "zone", Usage: "time `ZONE` of the times in the file, as Europe/Berlin; this host's if it is left out"},
			&cli.BoolFlag{Name: "no-charge", Usage: "do not count what the jobs used for fair shares and limits on used minutes"},
			&cli.BoolFlag{Name: "skip", Usage: "leave out jobs that cannot be read, each with a line on standard error, instead of stopping"},
		},
		Action: importHistory,
	}
}

func importHistory(c *cli.Context) error {
	if err := arguments(c, 1, 1, "a file"); err != nil {
		return err
	}
	zone := time.Local
	if name := c.String("zone"); name != "" {
		var err error
		if zone, err = time.LoadLocation(name); err != nil {
			return fmt.Errorf("--zone: %w", err)
		}
	}
	f, err := os.Open(c.Args().First())
	if err != nil {
		return err
	}
	defer f.Close()
	lanes, err := openLanes()
	if err != nil {
		return err
	}
	i := &importer{
		send: lanes.send, skip: c.Bool("skip"), complaints: c.App.ErrWriter,
		part: &api.ImportRequest{Name: filepath.Base(f.Name()), Charge: !c.Bool("no-charge")},
	}
	in := bufio.NewReaderSize(f, 1<<20)
	if head, _ := in.Peek(256); sacctfile.IsEvents(firstLine(head)) {
		lasting, err := i.events(f, in, zone)
		sum, failed := lanes.close()
		if err == nil {
			err = failed
		}
		if err == nil {
			fmt.Fprintf(c.App.Writer, "%d events imported, %d were there already, %d were not over%s\n", sum.Taken, sum.Known, lasting, tooOld(&sum))
		}
		return err
	}
	err = i.read(in, zone)
	sum, failed := lanes.close()
	if err == nil {
		err = failed
	}
	fmt.Fprintf(c.App.Writer, "%d jobs imported, %d were there already, %d had not ended, %d could not be read%s\n", sum.Taken, sum.Known, i.running, i.bad, tooOld(&sum))
	return err
}

// importer sends a file in parts.
type importer struct {
	send         func(*api.ImportRequest) error
	table        *sacctfile.Table
	part         *api.ImportRequest
	size         int // of part, encoded
	skip         bool
	complaints   io.Writer
	running, bad int
}

// partBytes is how much is sent at once: below api.MaxImportBytes by more than a job.
const partBytes = 128 << 10

// tooOld says how many were left out since the cluster does not keep them.
func tooOld(sum *api.ImportReply) string {
	if sum.Old == 0 {
		return ""
	}
	return fmt.Sprintf(", %d were left out: the cluster file says not to keep them for so long", sum.Old)
}

func firstLine(text []byte) string {
	line, _, _ := strings.Cut(string(text), "\n")
	return line
}

// events sends what sacctmgr show event printed, and tells how many of them were not over. The
// cluster counts as in service until the file was written.
func (i *importer) events(f *os.File, in io.Reader, zone *time.Location) (lasting int, err error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	list, lasting, err := sacctfile.Events(in, zone, job.TimeOf(info.ModTime().Truncate(time.Second)))
	if err != nil {
		return 0, err
	}
	name := i.part.Name
	for part := range slices.Chunk(list, api.MaxImport) {
		if err := i.send(&api.ImportRequest{Name: name, Events: part}); err != nil {
			return 0, err
		}
		name = ""
	}
	return lasting, nil
}

func (i *importer) read(in *bufio.Reader, zone *time.Location) error {
	number, first := 0, 0
	var lines []string // of one job
	of := ""
	for {
		line, err := in.ReadString('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		number++
		if line == "" {
			break
		}
		if i.table == nil {
			if i.table, err = sacctfile.Open(line, zone); err != nil {
				return err
			}
			continue
		}
		raw := i.table.JobOf(line)
		if len(lines) > 0 && (raw != of || raw == "" || !i.table.IsStep(line)) {
			if err := i.job(first, lines); err != nil {
				return err
			}
			lines = lines[:0]
		}
		if len(lines) == 0 {
			of = raw
			first = number
		}
		lines = append(lines, line)
	}
	if len(lines) > 0 {
		if err := i.job(first, lines); err != nil {
			return err
		}
	}
	if i.table == nil {
		return errors.New("the file is empty")
	}
	return i.flush()
}

// job adds a job to the part, and sends the part when it is full.
func (i *importer) job(line int, lines []string) error {
	j, err := i.table.Job(lines)
	switch {
	case errors.Is(err, sacctfile.ErrRunning):
		i.running++
		return nil
	case err != nil && i.skip:
		i.bad++
		fmt.Fprintf(i.complaints, "line %d: %v\n", line, err)
		return nil
	case err != nil:
		i.bad++
		return errors.Join(fmt.Errorf("line %d: %w; with --skip such jobs are left out", line, err), i.flush())
	}
	size := len(wire.Encode(nil, j))
	if size > partBytes {
		j.Request.SubmitLine = strings.ToValidUTF8(j.Request.SubmitLine[:min(len(j.Request.SubmitLine), 1024)], "")
		j.Steps = nil
		fmt.Fprintf(i.complaints, "line %d: the record is longer than 128 KiB: its steps are left out\n", line)
		size = len(wire.Encode(nil, j))
	}
	if len(i.part.Jobs) == api.MaxImport || i.size+size > partBytes {
		if err := i.flush(); err != nil {
			return err
		}
	}
	i.part.Jobs = append(i.part.Jobs, *j)
	i.size = i.size + size
	return nil
}

func (i *importer) flush() error {
	if len(i.part.Jobs) == 0 {
		return nil
	}
	if err := i.send(i.part); err != nil {
		return err
	}
	i.part = &api.ImportRequest{Jobs: make([]job.Job, 0, api.MaxImport), Charge: i.part.Charge}
	i.size = 0
	return nil
}
