package submit

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/nss"
	"muster/internal/stdio"
	"muster/internal/textfile"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
)

// crontabTemplate is the initial editor content for a user who has no crontab yet.
const crontabTemplate = `# Recurring jobs. Each line is an entry, a variable (NAME=value), a comment or blank.
# Times are in the cluster's time zone. Give sbatch options for the next entry
# in lines such as
#SCRON --time=10
# An entry that runs every day at 05:00:
# 0 5 * * * /path/to/script
#
# minute hour day-of-month month day-of-week command
`

// ScrontabFlags returns the options of scrontab(1).
func ScrontabFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "e", Short: 'e', Help: "edit the crontab with $VISUAL or $EDITOR"},
		{Name: "help", Help: cli.HelpHelp},
		{Name: "l", Short: 'l', Help: "print the crontab"},
		{Name: "r", Short: 'r', Help: "remove the crontab"},
		{Name: "u", Short: 'u', Arg: opt.RequiredArg, ArgName: "USER", Help: "act on the crontab of USER", Note: "only root may use it, and scrontab then runs as that user"},
		{Name: "usage", Help: "same as --help"},
		{Name: "v", Short: 'v', Note: cli.NoteNoVerbose},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
	}
}

// scrontabOptions is the parsed command line of scrontab.
type scrontabOptions struct {
	edit, list, remove bool
	user, help         string
	file               string // "-" means standard input
}

// Scrontab implements scrontab(1), which lists, replaces, edits and removes a user's recurring
// jobs.
func Scrontab(in *cli.Invocation) int {
	o, code := parseScrontabArgs(in)
	switch {
	case o == nil:
		return code
	case o.help == "version":
		return cli.PrintVersion(in)
	case o.help != "":
		return cli.PrintHelp(in, cli.Help{
			Usage:   "[-u user] [file | -e | -l | -r]",
			Summary: "List, edit, replace or remove a user's table of recurring jobs.",
			Flags:   ScrontabFlags(),
		})
	}
	user, err := cli.LookupUser(o.user, in.UID)
	if err == nil && user.UID != in.UID {
		err = in.SwitchUser(user)
	}
	if err != nil {
		fmt.Fprintf(in.Stderr, "scrontab: fatal: %v\n", err)
		return 1
	}
	c := &crontabCommand{in: in, user: user}
	switch {
	case o.remove:
		return c.sendWithoutEntries(&api.CrontabRequest{})
	case o.list:
		return c.list()
	case o.edit:
		return c.edit()
	}
	text, err := readCrontabFile(in, o.file)
	if err != nil {
		fmt.Fprintf(in.Stderr, "scrontab: fatal: %v\n", err)
		return 1
	}
	_, code = c.install(text)
	return code
}

// parseScrontabArgs parses the command line. If it returns nil, the command must exit with the
// returned code.
func parseScrontabArgs(in *cli.Invocation) (*scrontabOptions, int) {
	given, rest, ok, code := in.ParseOptions(ScrontabFlags(), 1)
	if !ok {
		return nil, code
	}
	o := &scrontabOptions{}
	for _, g := range given {
		switch g.Flag.Name {
		case "e":
			o.edit = true
		case "l":
			o.list = true
		case "r":
			o.remove = true
		case "u":
			o.user = g.Value
		case "help", "usage", "version":
			o.help = g.Flag.Name
		}
	}
	hasAction := o.edit || o.list || o.remove
	switch {
	case len(rest) > 1 || hasAction && len(rest) > 0:
		fmt.Fprintln(in.Stderr, "Usage: scrontab [-u user] [file | -e | -l | -r]")
		return nil, 1
	case len(rest) == 1:
		o.file = rest[0]
	case !hasAction && (stdio.IsTerminal(in.Stdin) || stdio.IsNull(in.Stdin)): // reading /dev/null would erase the crontab
		o.edit = true
	case !hasAction:
		o.file = "-"
	}
	return o, 0
}

// maxCrontabBytes bounds what scrontab reads. The controller enforces the limit on what it stores.
const maxCrontabBytes = 4 << 20

func readCrontabFile(in *cli.Invocation, name string) (string, error) {
	file := in.Stdin
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return "", fmt.Errorf("failed to open %s", name)
		}
		defer f.Close()
		file = f
	}
	text, err := textfile.Read(file, maxCrontabBytes)
	if err != nil {
		return "", fmt.Errorf("read the crontab: %w", err)
	}
	return string(text), nil
}

// crontabCommand is one run of scrontab on behalf of a user.
type crontabCommand struct {
	in   *cli.Invocation
	user *nss.User
}

// fetch returns the user's crontab ("" if there is none) and an exit code.
func (c *crontabCommand) fetch() (string, int) {
	var reply api.CrontabReply
	code := cli.FetchOrReport(c.in, "slurm_request_crontab", api.MethodCrontab, nil, &reply)
	return reply.Text, code
}

func (c *crontabCommand) list() int {
	text, code := c.fetch()
	if code != 0 {
		return code
	}
	if text == "" {
		fmt.Fprintf(c.in.Stdout, "no crontab for %s\n", c.user.Name)
		return 1
	}
	fmt.Fprint(c.in.Stdout, text)
	return 0
}

// edit runs the editor on the crontab until the result is valid or the user gives up.
func (c *crontabCommand) edit() int {
	text, code := c.fetch()
	if code != 0 {
		return code
	}
	if text == "" {
		text = crontabTemplate
	}
	answers := &lineReader{r: c.in.Stdin}
	for {
		edited, err := c.runEditor(text)
		if err != nil {
			fmt.Fprintf(c.in.Stderr, "scrontab: fatal: %v\n", err)
			return 1
		}
		if edited == text {
			fmt.Fprintln(c.in.Stderr, "scrontab: No modification made")
			return 0
		}
		bad, code := c.install(edited)
		if code == 0 || bad == nil {
			return code
		}
		retry, ok := c.promptRetry(answers)
		if !ok || !retry {
			return 0
		}
		text = opt.PrefixLines(edited, "#BAD: ", bad.First, bad.Last)
	}
}

// promptRetry asks whether to edit again. ok is false at the end of the input.
func (c *crontabCommand) promptRetry(answers *lineReader) (retry, ok bool) {
	for {
		fmt.Fprint(c.in.Stdout, "The failed line(s) is commented out with #BAD:\nDo you want to retry the edit? (y/n) ")
		c.in.Stdout.Flush()
		line, err := answers.readLine()
		switch strings.ToLower(strings.TrimSpace(line)) {
		case "y":
			return true, true
		case "n":
			return false, true
		}
		if err != nil {
			return false, false
		}
	}
}

// lineReader reads lines without buffering, so that an editor started between two reads sees the
// rest of the input.
type lineReader struct{ r io.Reader }

func (l *lineReader) readLine() (string, error) {
	var out []byte
	b := make([]byte, 1)
	for {
		n, err := l.r.Read(b)
		if n > 0 && b[0] == '\n' {
			return string(out), nil
		}
		out = append(out, b[:n]...)
		if err != nil {
			return string(out), err
		}
	}
}

// runEditor opens text in $VISUAL, $EDITOR or vi and returns the edited text.
func (c *crontabCommand) runEditor(text string) (string, error) {
	dir := c.in.Env("TMPDIR")
	if dir == "" {
		dir = "/tmp"
	}
	f, err := os.CreateTemp(dir, "scrontab-")
	if err != nil {
		return "", fmt.Errorf("error creating temp crontab file: %w", err)
	}
	name := f.Name()
	defer os.Remove(name)
	_, err = f.WriteString(text)
	if err := errors.Join(err, f.Close()); err != nil {
		return "", fmt.Errorf("error writing to temp crontab file: %w", err)
	}
	editor := c.in.Env("VISUAL")
	if editor == "" {
		editor = c.in.Env("EDITOR")
	}
	if editor == "" {
		editor = "vi"
	}
	cmd := exec.Command(editor, name)
	cmd.Stdin = c.in.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = c.in.Stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("editor returned non-zero exit code: %w", err)
	}
	data, err := textfile.ReadFile(name, maxCrontabBytes)
	if err != nil {
		return "", fmt.Errorf("error reopening temp crontab file: %w", err)
	}
	return string(data), nil
}

// install replaces the user's crontab with text. If it fails because of invalid lines, bad
// identifies them.
func (c *crontabCommand) install(text string) (bad *opt.CronError, code int) {
	entries, err := opt.ParseCrontab(text)
	if err == nil {
		var request *api.CrontabRequest
		if request, err = c.buildRequest(text, entries); err == nil {
			return c.send(request, entries)
		}
	}
	if !errors.As(err, &bad) {
		c.in.Errorf("%v", err)
		return nil, 1
	}
	c.in.Errorf("%v", bad)
	fmt.Fprintln(c.in.Stdout, "There are errors in your crontab.")
	return bad, 1
}

// buildRequest builds the request that installs a crontab.
func (c *crontabCommand) buildRequest(text string, entries []opt.CronEntry) (*api.CrontabRequest, error) {
	r := &api.CrontabRequest{Text: text, Environment: slurm.JoinEnvironment(nil, "SLURM_GET_USER_ENV=1")}
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("get host name: %w", err)
	}
	for i := range entries {
		e := &entries[i]
		j, err := c.buildJob(e, host)
		if err != nil {
			return nil, &opt.CronError{First: e.First, Last: e.Last, Text: err.Error()}
		}
		r.Entries = append(r.Entries, api.CrontabEntry{
			Cron: job.Cron{Spec: e.Spec, FirstLine: uint32(e.First), LastLine: uint32(e.Last)}, Script: []byte(e.Script), Job: *j,
		})
	}
	return r, nil
}

// buildJob builds the job for one crontab entry.
func (c *crontabCommand) buildJob(e *opt.CronEntry, host string) (*api.SubmitJob, error) {
	in := c.in
	input := &opt.Input{Program: opt.Sbatch, Now: in.Now(), Dir: c.user.Home, UID: in.UID, ReadFile: opt.ReadNodeFile, Getenv: in.Getenv}
	o := opt.NewOptions(input)
	var given []opt.ParsedFlag
	var rest []string
	err := in.WithSiteOptions(input, func() (err error) {
		given, rest, err = opt.Getopt(e.Options, input.Flags(), true)
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("Invalid option found in #SCRON line: %s", rest[0])
	}
	if err := o.Apply(given, opt.FromDirective); err != nil {
		return nil, err
	}
	if err := o.Finish(); err != nil {
		return nil, err
	}
	if err := o.RefuseSnapshot("in a crontab"); err != nil {
		return nil, err
	}
	b := &o.Job.Batch
	if o.Job.Name == "" {
		name, _, _ := strings.Cut(e.Command, " ")
		o.Job.Name = name
	}
	if b.WorkDir == "" {
		b.WorkDir = c.user.Home
	}
	b.GetUserEnv = true
	b.SubmitDir = b.WorkDir
	b.SubmitHost = host
	b.Umask = processUmask()
	o.Job.SubmitLine = SubmitLine(filepath.Base(in.Name), in.Args)
	j := &api.SubmitJob{Request: o.Job, Array: o.Array, Dependency: o.Dependency, Hold: o.Hold}
	if o.Priority != nil {
		j.HasPriority = true
		j.Priority = *o.Priority
	}
	return j, nil
}

// send sends r and prints the outcome. If the controller rejects one of the entries, bad
// identifies its lines.
func (c *crontabCommand) send(r *api.CrontabRequest, entries []opt.CronEntry) (bad *opt.CronError, code int) {
	var reply api.CrontabResult
	if code := c.callSetCrontab(r, &reply); code != 0 {
		return nil, code
	}
	if reply.Failure != "" && int(reply.FailedEntry) < len(entries) {
		e := &entries[reply.FailedEntry]
		fmt.Fprintf(c.in.Stdout, "There was an issue with the job submission on lines %d-%d\nThe error message was: %s\n", e.First+1, e.Last+1, reply.Failure)
		return &opt.CronError{First: e.First, Last: e.Last, Text: reply.Failure}, 1
	}
	for _, m := range reply.Messages {
		fmt.Fprintf(c.in.Stderr, "%s: %s\n", c.in.Name, m)
	}
	return nil, 0
}

// sendWithoutEntries sends a request that has no entries and returns the exit code.
func (c *crontabCommand) sendWithoutEntries(r *api.CrontabRequest) int {
	_, code := c.send(r, nil)
	return code
}

func (c *crontabCommand) callSetCrontab(r *api.CrontabRequest, reply *api.CrontabResult) int {
	client, err := c.in.Connect()
	if err != nil {
		c.in.Errorf("%v", err)
		return 1
	}
	defer client.Close()
	if err := api.MethodSetCrontab.Invoke(client, r, reply); err != nil {
		c.in.Errorf("%s", cli.ErrorText(err))
		return 1
	}
	return 0
}
