package scripts

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"muster/test/framework/cluster"
)

const (
	pollInterval = 50 * time.Millisecond
	pollTimeout  = 30 * time.Second
)

// testKey is the key of a script's testing.TB in testscript.Env.Values.
type testKey struct{}

func TestScripts(t *testing.T) {
	bin := cluster.BinDir(t)
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	testscript.Run(t, testscript.Params{
		Dir: "testdata",
		Setup: func(env *testscript.Env) error {
			env.Values[testKey{}] = env.T()
			env.Setenv("PATH", bin+string(os.PathListSeparator)+env.Getenv("PATH"))
			env.Setenv("USER", me.Username)
			env.Setenv("UID", me.Uid)
			// A script without a cluster must not reach one that is installed on this host.
			env.Setenv("MUSTER_SOCKET", filepath.Join(env.WorkDir, "no-cluster.sock"))
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"capture":    cmdCapture,
			"cluster":    cmdCluster,
			"eventually": cmdEventually,
			"exits":      cmdExits,
			"readmit":    cmdReadmit,
		},
		Condition: func(name string) (bool, error) {
			if name != "root" {
				return false, errors.New("unknown condition")
			}
			return os.Geteuid() == 0, nil
		},
		RequireUniqueNames: true,
	})
}

// cmdReadmit adds the named controllers, which are stopped and have no data, with muster join.
func cmdReadmit(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: readmit controller...")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	c := &cluster.Cluster{Dir: ts.Getenv("CLUSTER"), Bin: cluster.BinDir(ts.Value(testKey{}).(testing.TB))}
	for _, name := range args {
		_, err := c.AddController(ctx, name)
		ts.Check(err)
	}
}

func cmdCluster(ts *testscript.TestScript, neg bool, args []string) {
	if neg {
		ts.Fatalf("usage: cluster [flag...]")
	}
	defaults := []string{"--controllers=1"}
	if !slices.Contains(args, "--conf") {
		defaults = append(defaults, "--nodes=2", "--cpus=2", "--mem=1000")
	}
	c := cluster.Up(ts.Value(testKey{}).(testing.TB), append(defaults, args...)...)
	ts.Setenv("CLUSTER", c.Dir)
	ts.Setenv("MUSTER_CONF", filepath.Join(c.Dir, "cluster.toml"))
	ts.Setenv("MUSTER_SOCKET", c.Socket())
}

func cmdCapture(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: capture name pattern")
	}
	match := compile(ts, args[1]).FindStringSubmatch(ts.ReadFile("stdout"))
	if len(match) < 2 {
		ts.Fatalf("no match for a group of %#q in stdout", args[1])
	}
	ts.Setenv(args[0], match[1])
}

func cmdEventually(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: [!] eventually pattern program [arg...]")
	}
	pattern := compile(ts, args[0])
	deadline := time.Now().Add(pollTimeout)
	for {
		err := ts.Exec(args[1], args[2:]...)
		if err == nil && pattern.MatchString(ts.ReadFile("stdout")) != neg {
			return
		}
		if time.Now().After(deadline) {
			ts.Check(err)
			ts.Fatalf("timed out after %v", pollTimeout)
		}
		time.Sleep(pollInterval)
	}
}

func cmdExits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits code program [arg...]")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	err = ts.Exec(args[1], args[2:]...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

// compile compiles a pattern in multi-line mode, as the stdout command does.
func compile(ts *testscript.TestScript, pattern string) *regexp.Regexp {
	re, err := regexp.Compile("(?m)" + pattern)
	ts.Check(err)
	return re
}
