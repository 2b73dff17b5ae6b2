package main

import (
	"bufio"
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
)

// errNoAgent is returned where a command under test would connect to the cluster.
var errNoAgent = errors.New("no agent in this test")

// nobodyUID is an unprivileged user that exists even on a host without personal accounts.
const nobodyUID = 65534

// runOffline runs a command in dir without a cluster.
func runOffline(t *testing.T, dir, stdin string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	in := &cli.Invocation{
		Name: args[0], Args: args[1:], Stdin: strings.NewReader(stdin), Stdout: bufio.NewWriter(&out), Stderr: &errs,
		Environ: []string{"A=1"}, Getenv: func(string) (string, bool) { return "", false }, Dir: dir, UID: nobodyUID,
		Now: time.Now, Connect: func() (*api.Client, error) { return nil, errNoAgent },
	}
	code = lookupCommand(args[0])(in)
	in.Stdout.Flush()
	return code, out.String(), errs.String()
}

// --hint=help lists the hints and submits nothing, on the command line or in a script.
func TestHintHelp(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "job.sh"), []byte("#!/bin/sh\n#SBATCH --hint=help\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"sbatch", "--hint=help", "--wrap=true"}, {"sbatch", "job.sh"}, {"srun", "--hint=help", "true"}, {"salloc", "--hint=help"}} {
		code, stdout, stderr := runOffline(t, dir, "", args...)
		if code != 1 || stderr != "" || !strings.Contains(stdout, "nomultithread") {
			t.Errorf("%v: exit %d, stdout %q, stderr %q", args, code, stdout, stderr)
		}
	}
}

// Errors detected before any RPC is sent use Slurm's messages and exit codes.
func TestClientSideErrors(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"ok.sh": "#!/bin/sh\n", "noshebang.sh": "echo\n", "empty.sh": "", "dos.sh": "#!/bin/sh\r\n", "mixed.sh": "#!/bin/sh\ncd\r\n",
		"badopt.sh": "#!/bin/sh\n#SBATCH --nosuchoption=1\n", "badn.sh": "#!/bin/sh\n#SBATCH -n abc\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	try := "\nTry \"sbatch --help\" for more information\n"
	for line, want := range map[string]struct {
		code int
		text string
	}{
		"sbatch --mem=12Q ok.sh":             {255, "sbatch: error: Invalid --mem specification\nsbatch: invalid size \"12Q\": use a number with an optional K, M, G or T suffix, such as 500M or 1.5G\n"},
		"sbatch --time=abc ok.sh":            {255, "sbatch: error: Invalid --time specification\nsbatch: give minutes, HOURS:MM:SS or DAYS-HH:MM:SS\n"},
		"sbatch noshebang.sh":                {1, "sbatch: error: This does not look like a batch script.  The first\nsbatch: error: line must start with #! followed by the path to an interpreter.\nsbatch: error: For instance: #!/bin/sh\n"},
		"sbatch empty.sh":                    {1, "sbatch: error: Batch script is empty!\n"},
		"sbatch dos.sh":                      {1, "sbatch: error: Batch job submission failed: no agent in this test\n"},
		"sbatch mixed.sh":                    {1, "sbatch: error: Batch script contains DOS line breaks (\\r\\n)\nsbatch: error: instead of expected UNIX line breaks (\\n).\nsbatch: line 2 ends in CRLF, which the interpreter would take for part of a word; convert the script with dos2unix\n"},
		"sbatch .":                           {1, "sbatch: error: Batch script is empty!\n"},
		"sbatch missing.sh":                  {1, "sbatch: error: Unable to open file missing.sh\n"},
		"sbatch badopt.sh":                   {255, "sbatch: unrecognized option '--nosuchoption=1'" + try + "sbatch: the option is on line 2 of the script\n"},
		"sbatch --nosuchoption ok.sh":        {255, "sbatch: unrecognized option '--nosuchoption'" + try},
		"sbatch badn.sh":                     {1, "sbatch: error: Invalid numeric value \"abc\" for --ntasks.\nsbatch: the option is on line 2 of the script\n"},
		"sbatch --segment=3 -N4 ok.sh":       {1, "sbatch: fatal: --segment=3 does not fit the job size (4): node count must be evenly divisible by segment size\n"},
		"sbatch -n0 ok.sh":                   {1, "sbatch: error: Invalid numeric value \"0\" for --ntasks.\n"},
		"sbatch -N0 ok.sh":                   {1, "sbatch: error: Batch job submission failed: Node count specification invalid\n"},
		"sbatch --begin=yesterdayish ok.sh":  {255, "Invalid time specification (pos=0): yesterdayish\nsbatch: error: Invalid --begin specification\nsbatch: write a time as 2027-03-04, 2027-03-04T21:00[:00], MM/DD[/YY], 21:00, 9:00pm, tomorrow or now+2hours (or seconds, minutes, days, weeks), in local time and without a zone\n"},
		"sbatch --mail-type=SOMETIME ok.sh":  {255, "sbatch: error: Invalid --mail-type specification\nsbatch: \"SOMETIME\" is not valid for --mail-type=LIST (send email on these events, e.g. BEGIN, END, FAIL, REQUEUE, TIME_LIMIT, ALL)\n"},
		"sbatch --signal=FOO@60 ok.sh":       {255, "sbatch: error: Invalid --signal specification\nsbatch: \"FOO@60\" is not valid for --signal=SPEC (send a signal before the time limit: [{R|B}:]SIGNAL[@SECONDS] (default 60 seconds))\n"},
		"sbatch --uid=bob ok.sh":             {255, "sbatch: error: --uid only permitted by root user\n"},
		"sbatch --wrap=true ok.sh":           {1, "sbatch: error: Script arguments not permitted with --wrap option\n"},
		"sbatch --account= ok.sh":            {1, "sbatch: error: Batch job submission failed: Invalid account or account/partition combination specified\n"},
		"sbatch --qos= ok.sh":                {1, "sbatch: error: Batch job submission failed: Invalid qos specification\n"},
		"sbatch -N1 -w , ok.sh":              {1, "sbatch: error: Batch job submission failed: Requested node configuration is not available\n"},
		"sbatch -w , ok.sh":                  {1, "sbatch: error: Batch job submission failed: Node count specification invalid\n"},
		"sbatch --clusters= ok.sh":           {1, "sbatch: error: No cluster '' known by database.\nsbatch: error: '' can't be reached now, or it is an invalid entry for --cluster.  Use 'sacctmgr list clusters' to see available clusters.\n"},
		"sbatch -N2 -m plane=2 ok.sh":        {1, "sbatch: error: Too few processes for the requested {plane,node} distribution\n"},
		"sbatch -N2 -n3 -m plane=2 ok.sh":    {1, "sbatch: error: Batch job submission failed: no agent in this test\n"},
		"sbatch -B abc ok.sh":                {1, "sbatch: error: Invalid numeric value \"abc\" for first arg of -B.\n"},
		"sbatch -B 1:x ok.sh":                {1, "sbatch: error: Invalid numeric value \"x\" for second arg of -B.\n"},
		"sbatch -B 1:0 ok.sh":                {1, "sbatch: error: Batch job submission failed: Node count specification invalid\n"},
		"sbatch -N1:2 ok.sh":                 {255, "sbatch: error: \"1:2\" is not a valid node count\n"},
		"sbatch -N3,a ok.sh":                 {255, "sbatch: error: \"a\" is not a valid node count\n"},
		"sbatch -N4- ok.sh":                  {255, "sbatch: error: Maximum node count -1 is less than minimum node count 4\n"},
		"sbatch --open-mode=x ok.sh":         {255, "sbatch: error: Invalid --open-mode specification\nsbatch: \"x\" is not valid for --open-mode=MODE (open the output and error files in append or truncate mode)\n"},
		"sbatch --open-mode=app ok.sh":       {1, "sbatch: error: Batch job submission failed: no agent in this test\n"},
		"sbatch --priority=4294967294 ok.sh": {255, "sbatch: error: Priority must be < 4294967294\n"},
		"sbatch --tasks-per-node=0 ok.sh":    {1, "sbatch: error: Invalid numeric value \"0\" for --ntasks-per-node.\n"},
		"sbatch --tres-per-task=cpu=x ok.sh": {1, "sbatch: fatal: Invalid --tres-per-task=cpu=0\n"},
		"sbatch --tres-per-task=foo=1 ok.sh": {1, "sbatch: error: Batch job submission failed: Invalid Trackable RESource (TRES) specification\n"},
		"sbatch --requeue=expedite ok.sh":    {1, "sbatch: error: Batch job submission failed: no agent in this test\n"},
		"sbatch --segment=0x2 ok.sh":         {255, "sbatch: error: Invalid --segment specification\nsbatch: \"0x2\" is not valid for --segment=SIZE (allocate nodes in groups of this size, each within one topology block)\n"},
		"sbatch --segment=65534 ok.sh":       {255, "sbatch: error: Invalid --segment specification\nsbatch: \"65534\" is not valid for --segment=SIZE (allocate nodes in groups of this size, each within one topology block)\n"},
		"sbatch --segment=0 ok.sh":           {1, "sbatch: error: Batch job submission failed: no agent in this test\n"},
		"scancel -u nosuchuser":              {1, "scancel: error: Invalid user name: nosuchuser\n"},
		"scontrol update":                    {1, "too few arguments for update keyword\n"},
		"scontrol hold":                      {1, "too few arguments for keyword:hold\n"},
		"sbatch ok.sh":                       {1, "sbatch: error: Batch job submission failed: no agent in this test\n"},
		"scancel abc":                        {1, "scancel: error: Invalid job id abc\n"},
		"scancel":                            {1, "scancel: error: No job identification provided\n"},
		"scancel -s NOSIG 1":                 {1, "Unknown job signal: NOSIG\n"},
		"scontrol bogus":                     {1, "invalid keyword: bogus\n"},
		"scontrol update jobid=28 bogus=1":   {1, "Update of this parameter is not supported: bogus=1\nRequest aborted\n"},
		"scontrol update jobid=28 timelimit": {1, "Invalid input: timelimit\nRequest aborted\n"},
	} {
		code, out, got := runOffline(t, dir, "", strings.Fields(line)...)
		if code != want.code || got != want.text || out != "" {
			t.Errorf("%s\ngot  %d %q %q\nwant %d %q", line, code, out, got, want.code, want.text)
		}
	}
}

// Tools look for "slurm NN.NN" in the output of --version.
func TestVersion(t *testing.T) {
	for _, command := range []string{"sbatch", "scancel", "scontrol"} {
		if code, out, _ := runOffline(t, "/", "", command, "--version"); code != 0 || !strings.HasPrefix(out, "slurm 26.05.3") {
			t.Errorf("%s: %d %q", command, code, out)
		}
	}
}

// The commands start quickly only as long as they do not link large packages.
func TestNoHeavyDependencies(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil {
		t.Skipf("go list: %v", err)
	}
	for dep := range strings.Lines(string(out)) {
		dep = strings.TrimSpace(dep)
		for _, heavy := range []string{"google.golang.org/", "net/http", "text/template", "crypto/tls", "muster/state", "muster/api/pb"} {
			if strings.HasPrefix(dep, heavy) {
				t.Errorf("muster-cmds links %s", dep)
			}
		}
	}
}

// Slurm's bash completion lists options with --autocomplete.
func TestAutocomplete(t *testing.T) {
	for _, c := range []struct{ command, start, want string }{
		{"sbatch", "--depe", "--dependency=\n"}, {"sbatch", "--het", ""}, {"srun", "--mpi", "--mpi=\n"}, {"salloc", "--no-sh", "--no-shell\n"},
		{"sacct", "--json", "--json=\n--json\n"}, {"scancel", "--inter", "--interactive\n"}, {"squeue", "-S", "-S\n"}, {"sinfo", "", ""},
		{"sacctmgr", "parsable", "--parsable\n--parsable2\n"}, {"scontrol", "--one", "--oneliner\n"}, {"sshare", "-l", "-l\n--long\n"},
	} {
		code, stdout, stderr := runOffline(t, t.TempDir(), "", c.command, "--autocomplete="+c.start)
		if code != 0 || stdout != c.want || stderr != "" {
			t.Errorf("%s --autocomplete=%s: exit %d, %q, %q; want %q", c.command, c.start, code, stdout, stderr, c.want)
		}
	}
}

func TestWorkingDir_ResolvesSymlinks(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	link := filepath.Join(t.TempDir(), "latest")
	if err := errors.Join(err, os.Symlink(dir, link)); err != nil {
		t.Fatal(err)
	}
	t.Chdir(link)
	if got, err := workingDir("sbatch"); got != dir {
		t.Errorf("got %q, %v, want %s", got, err, dir)
	}
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	for command, fails := range map[string]bool{"sbatch": true, "squeue": false} {
		if _, err := workingDir(command); (err != nil) != fails {
			t.Errorf("%s in a removed directory: %v", command, err)
		}
	}
}
