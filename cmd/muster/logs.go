package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/internal/retry"
	"muster/internal/table"
	"muster/internal/termfilter"
)

const (
	outputPollInterval = time.Second
	// firstReadBytes makes the first screen appear sooner than a full read would.
	firstReadBytes = 64 << 10
	// maxTailBytes bounds the search for the last lines of a file.
	maxTailBytes = 16 << 20
)

func logsCommand() *cli.Command {
	return &cli.Command{
		Name:      "logs",
		Usage:     "show or follow the output of a job",
		UsageText: "muster logs [-f] [--tail LINES] [--file NAME] [JOB]\nmuster logs [--file stdout|stderr] ARRAY\nmuster logs --list [JOB]\nmuster logs --daemons [JOB]",
		Description: "Prints the output files of a job of any age: the batch script's output and errors, and the files of\n" +
			"srun --output and --error. If there are several, each has a header. JOB is a name or an ID such as 12,\n" +
			"12_3 or 12+1, and defaults to your latest job. The files are read on the job's nodes with your rights,\n" +
			"and only for the job's owner and operators.\n\n" +
			"For a whole array, it prints a table with the state, the peak memory and the last line of each task.\n\n" +
			"Colors and progress bars are kept. Other control sequences are removed, unless --raw is given.\n\n" +
			"--daemons shows operators what the controllers and nodes have logged about the job instead. Each daemon\n" +
			"keeps its last few megabytes of log lines in memory, including those below its log level.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "wait for more output until the job has finished"},
			&cli.UintFlag{Name: "tail", Aliases: []string{"n"}, Usage: "begin with the last `LINES` of each file, within its last 16 MiB", DefaultText: "all"},
			&cli.StringFlag{Name: "file", Usage: "show only the file `NAME` of --list, such as stderr or 0.stdout.3, or all files of a step, such as 0"},
			&cli.BoolFlag{Name: "list", Aliases: []string{"l"}, Usage: "list the files with their names and sizes"},
			&cli.BoolFlag{Name: "raw", Usage: "print the exact bytes, which can control your terminal"},
			&cli.BoolFlag{Name: "json", Usage: "print JSON: one document for --list or an array, and otherwise a line for each part of the output"},
			&cli.BoolFlag{Name: "daemons", Usage: "show the daemons' recent log lines about the job (operators only)"},
		},
		Action: withJob(showLogs),
	}
}

func showLogs(c *cli.Context, jobID string) error {
	for _, pair := range [][2]string{
		{"daemons", "follow"}, {"daemons", "tail"}, {"daemons", "file"}, {"daemons", "list"}, {"daemons", "raw"},
		{"list", "follow"}, {"list", "tail"}, {"list", "raw"},
	} {
		if c.IsSet(pair[0]) && c.IsSet(pair[1]) {
			return fmt.Errorf("--%s cannot be combined with --%s", pair[0], pair[1])
		}
	}
	if c.Bool("daemons") {
		return showDaemonLogs(c, jobID)
	}
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	if c.Bool("follow") {
		client.KeepWaiting()
	}
	reader := newLogReader(c, client, jobID)
	if c.Bool("list") {
		return reader.printList()
	}
	err = reader.run()
	if mayBeArray(c, err) {
		return showArrayLogs(c, client, jobID, err)
	}
	return errors.Join(err, reader.endFile())
}

// logReader prints the output files of one job.
type logReader struct {
	c      *cli.Context
	client *api.Client
	job    viewrpc.JobQuery
	parts  viewrpc.OutputReader

	positions map[string]*logPosition // by path, because names change with each attempt
	reported  map[string]bool         // the warnings so far
	hasListed bool                    // the files that existed at the start have been printed
	hasFailed bool                    // a file could not be shown

	current   *logPosition // of the file that was printed last, or nil
	isMidLine bool
	filtered  []byte // reused for each part
}

func newLogReader(c *cli.Context, client *api.Client, jobID string) *logReader {
	return &logReader{
		c: c, client: client, job: viewrpc.JobQuery{ID: jobID}, parts: viewrpc.OutputReader{Do: client.Do},
		positions: map[string]*logPosition{}, reported: map[string]bool{},
	}
}

// logPosition says how far a file has been printed.
type logPosition struct {
	query    viewrpc.JobOutputQuery
	attempt  uint32
	modified v1.Time // v1.JobOutputFile.ModifyTime before the file was last read to its end
	filter   termfilter.Filter
}

// isCurrent reports whether a file holds nothing that has not been printed. Its size alone does not tell, because
// it may have been rewritten.
func (p *logPosition) isCurrent(file v1.JobOutputFile, attempt uint32) bool {
	isUnmodified := !file.ModifyTime.IsZero() && file.ModifyTime.Equal(p.modified.Time)
	return isUnmodified && file.Status == v1.FileOK && int64(file.Size) == p.query.Offset && p.attempt == attempt
}

// run prints the files once or, with --follow, until the job has finished or the user interrupts.
func (r *logReader) run() error {
	for {
		list, err := r.printNew()
		switch {
		case err == nil && (list.Complete || !r.c.Bool("follow")):
			return r.conclude(list)
		case err == nil:
			r.hasListed = true
		case !r.c.Bool("follow") || !isTransient(err):
			return err
		default:
			r.warn("%v; retrying", err)
		}
		retry.Wait(r.c.Context, outputPollInterval/2+rand.N(outputPollInterval))
	}
}

// isTransient reports whether an RPC may succeed later.
func isTransient(err error) bool {
	if rejection, ok := errors.AsType[*api.Error](err); ok {
		return rejection.IsRetryable()
	}
	if noAgent, ok := errors.AsType[*api.NoAgentError](err); ok {
		return noAgent.IsTemporary()
	}
	_, isOutputError := errors.AsType[outputError](err)
	return !isOutputError
}

// outputError is a failure to write to standard output.
type outputError struct{ error }

// conclude explains why nothing or not everything was printed.
func (r *logReader) conclude(list *v1.JobOutputFileList) error {
	switch {
	case r.hasFailed:
		return fmt.Errorf("some output of job %s could not be shown", r.job.ID)
	case list.Total == 0 && list.Complete:
		return fmt.Errorf("job %s has no output files: it never started, or wrote only to the terminal of srun or salloc", r.job.ID)
	case list.Total == 0 && r.c.IsSet("file"):
		return fmt.Errorf("job %s has no output file named %q yet; see muster logs --list %[1]s", r.job.ID, r.c.String("file"))
	case list.Total == 0:
		r.warn("job %s has no output files yet; wait for them with --follow", r.job.ID)
	}
	return nil
}

// eachFile calls visit for all selected files, and returns the first page of their list.
func (r *logReader) eachFile(visit func(*v1.JobOutputFileList, v1.JobOutputFile) error) (*v1.JobOutputFileList, error) {
	query := &viewrpc.JobOutputFilesQuery{JobQuery: r.job, File: r.c.String("file")}
	var first *v1.JobOutputFileList
	for {
		list, err := cmdline.ReadView(r.client, viewrpc.MethodJobOutputFiles, query)
		if err != nil {
			return nil, err
		}
		if first == nil {
			first = list
		}
		for _, file := range list.Items {
			if err := visit(list, file); err != nil {
				return nil, err
			}
		}
		if list.NextCursor == "" {
			return first, nil
		}
		query.Cursor = list.NextCursor
	}
}

var fileProblems = map[string]string{
	v1.FileMissing:    "does not exist",
	v1.FileDenied:     "permission denied",
	v1.FileNotRegular: "not a regular file",
	v1.FileUnknown:    "unknown",
}

func (r *logReader) printList() error {
	var files []v1.JobOutputFile
	list, err := r.eachFile(func(_ *v1.JobOutputFileList, file v1.JobOutputFile) error {
		files = append(files, file)
		return nil
	})
	if err != nil {
		return err
	}
	if r.c.Bool("json") {
		list.List = v1.NewList(files)
		return cmdline.PrintJSON(r.c, list)
	}
	t := table.NewWriter(r.c.App.Writer, 1)
	fmt.Fprintln(t, "NAME\tBYTES\tNODE\tPATH")
	for _, file := range files {
		size := fileProblems[file.Status]
		if file.Status == v1.FileOK {
			size = fmt.Sprint(file.Size)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", file.Name, size, file.Node, printable(file.Path))
	}
	return t.Flush()
}

// printNew prints what has been added to the files since the last call. A file that cannot be read does not
// hold up the others.
func (r *logReader) printNew() (*v1.JobOutputFileList, error) {
	var postponed error
	list, err := r.eachFile(func(list *v1.JobOutputFileList, file v1.JobOutputFile) error {
		err := r.printFile(list, file)
		rejection, ok := errors.AsType[*api.Error](err)
		switch {
		case !ok || rejection.Kind == api.ErrUnavailable || rejection.Kind == api.ErrRestored:
			return err
		case rejection.IsRetryable() && r.c.Bool("follow"):
			postponed = err
		case rejection.Hint != "":
			r.fail("%v: %s", err, rejection.Hint)
		default:
			r.fail("%v", err)
		}
		return nil
	})
	return list, errors.Join(err, postponed)
}

func (r *logReader) printFile(list *v1.JobOutputFileList, file v1.JobOutputFile) error {
	position := r.positions[file.Path]
	if file.ModifiedAfterEnd {
		r.warn("%s was modified after job %s ended, so it may hold another job's output", printable(file.Path), r.job.ID)
	}
	switch {
	case position != nil && position.isCurrent(file, list.Attempt):
		return nil
	case file.Status == v1.FileNotRegular:
		r.warn("%s went to %s, which is not a regular file", file.Name, printable(file.Path))
		return nil
	case file.Status == v1.FileMissing:
		r.reportMissing(list, file)
		return nil
	case position == nil:
		position = &logPosition{query: viewrpc.JobOutputQuery{Limit: firstReadBytes, Raw: !r.c.Bool("json") || r.c.Bool("raw")}}
		position.query.JobOutputFileQuery = viewrpc.JobOutputFileQuery{JobQuery: r.job, File: file.Name}
		if r.c.IsSet("tail") && !r.hasListed {
			offset, err := r.findTail(position.query, r.c.Uint("tail"))
			if err != nil {
				return err
			}
			position.query.Offset = offset
		}
		r.positions[file.Path] = position
	}
	position.attempt = list.Attempt
	position.query.File = file.Name
	err := r.parts.Read(&position.query, func(part *v1.JobOutput) error {
		switch {
		case part.Path != file.Path: // a new attempt has taken over the name
			return errFileGone
		case !part.Exists:
			r.reportMissing(list, file)
			return errFileGone
		case part.Truncated:
			fmt.Fprintf(r.c.App.ErrWriter, "muster: %s was truncated or replaced; showing it from the beginning\n", printable(file.Path))
			position.filter.Discard()
		}
		if err := r.printPart(position, file, part, list.Total > 1); err != nil {
			return outputError{err}
		}
		return nil
	})
	if errors.Is(err, errFileGone) {
		return nil
	}
	if err == nil {
		position.modified = file.ModifyTime
	}
	return err
}

// errFileGone ends the read of a file that is no longer where the list of files has it.
var errFileGone = errors.New("the file is gone")

// reportMissing reports a file that does not exist, unless the job may yet create it.
func (r *logReader) reportMissing(list *v1.JobOutputFileList, file v1.JobOutputFile) {
	switch {
	case r.positions[file.Path] != nil && r.positions[file.Path].query.Offset > 0:
		r.warn("%s has been deleted", printable(file.Path))
	case list.Complete:
		r.fail("%s does not exist on node %s", printable(file.Path), file.Node)
	case !r.c.Bool("follow"):
		r.warn("%s does not exist on node %s", printable(file.Path), file.Node)
	}
}

// findTail returns the offset of the last lines of a file.
func (r *logReader) findTail(query viewrpc.JobOutputQuery, lines uint) (int64, error) {
	query.Offset = -1
	query.Raw = true
	for end := int64(math.MaxInt64); ; {
		part, err := cmdline.ReadView(r.client, viewrpc.MethodJobOutput, &query)
		if err != nil {
			return 0, err
		}
		if lines == 0 {
			return int64(part.Size), nil
		}
		for i := len(part.Data) - 1; i >= 0; i-- {
			if next := part.Offset + int64(i) + 1; part.Data[i] == '\n' && next < int64(part.Size) && next <= end {
				if lines--; lines == 0 {
					return next, nil
				}
			}
		}
		if part.Offset == 0 || !part.Exists || int64(part.Size)-part.Offset >= maxTailBytes {
			return part.Offset, nil
		}
		end = part.Offset
		query.Offset = max(end-viewrpc.MaxJobOutputBytes, 0)
		query.Limit = viewrpc.MaxJobOutputBytes
	}
}

func (r *logReader) printPart(position *logPosition, file v1.JobOutputFile, part *v1.JobOutput, hasHeader bool) error {
	switch {
	case part.NextOffset == part.Offset:
		return nil
	case r.c.Bool("json"):
		return cmdline.WriteJSONLine(r.c.App.Writer, part)
	}
	out := r.c.App.Writer
	if position != r.current && (hasHeader || r.current != nil) {
		if err := r.endFile(); err != nil {
			return err
		}
		if r.isMidLine {
			io.WriteString(out, "\n") // an error repeats itself below
		}
		fmt.Fprintf(out, "==> %s: %s <==\n", file.Name, printable(file.Path))
	}
	r.current = position
	r.isMidLine = part.Data[len(part.Data)-1] != '\n'
	data := part.Data
	if !r.c.Bool("raw") {
		r.filtered = position.filter.Append(r.filtered[:0], data)
		data = r.filtered
	}
	_, err := out.Write(data)
	return err
}

// endFile undoes what the last file has done to the terminal.
func (r *logReader) endFile() (err error) {
	if r.current == nil {
		return nil
	}
	if reset := r.current.filter.Finish(nil); len(reset) > 0 {
		_, err = r.c.App.Writer.Write(reset)
	}
	return err
}

// warn prints a message once.
func (r *logReader) warn(format string, args ...any) {
	if text := english.Printable(fmt.Sprintf(format, args...)); !r.reported[text] {
		r.reported[text] = true
		fmt.Fprintln(r.c.App.ErrWriter, "muster:", text)
	}
}

// fail is like warn, but also makes the command fail in the end.
func (r *logReader) fail(format string, args ...any) {
	r.hasFailed = true
	r.warn(format, args...)
}
