package hostilenode

import (
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/wire"
	"muster/internal/x11"
	"muster/job"
	"muster/test/framework/cluster"
)

// ownTask is the rank of the hostile node's task.
const ownTask = 1

// attacks returns messages of every kind, which try to create the file bait. The last ones end the step.
func attacks(bait string) []*api.StepEvent {
	text := bait + "\x1b]0;title\a"
	spawn := func(name, tasks string, pairs ...string) *api.StepEvent {
		return &api.StepEvent{Fence: &api.Fence{Name: "spawn " + name, Nodes: 1, Pairs: append([]string{"count", tasks}, pairs...)}}
	}
	events := []*api.StepEvent{
		spawn("with options", "1", "arg", "true", "arg", ":", "arg", "--output="+bait, "arg", "hostname"),
		spawn("on another node", "1", "arg", "touch", "arg", bait, "info host", "n1"),
		spawn("on all nodes", "2", "arg", "touch", "arg", bait),
		spawn("with a host file", "1", "arg", "true", "info host", bait),
		spawn("in a directory", "1", "arg", "true", "info wdir", bait, "known A", "1\nSRUN_OUTPUT="+bait),
		spawn("without a program", "1"),
		{Fence: &api.Fence{Name: bait, Nodes: 1, Recipients: []uint32{99}, Pairs: []string{bait}, More: true, Seq: 99, Ack: 99}},
		{Node: 99, Seq: 99, Notice: text},
		{InputConsumed: 1 << 60, Widened: true},
		{Reconnected: true},
		{NodeFailed: true},
		{Unreachable: true},
		{X11: x11.SetupRequest([]byte("l\x00\x0b\x00\x00\x00"), nil)},
		{Usage: []api.TaskUsage{{Task: 99}}},
	}
	for _, task := range []uint32{99, 0, ownTask} {
		data := "forged\n"
		if task == ownTask {
			data = bait + "\n"
		}
		events = append(events,
			&api.StepEvent{Started: &api.TaskStarted{Task: task, PID: 1}},
			&api.StepEvent{Output: &api.Output{Task: task, Data: []byte(data)}},
			&api.StepEvent{Output: &api.Output{Task: task, Stderr: true, End: 99, EOF: true}},
			&api.StepEvent{Fence: &api.Fence{Client: &api.PMIClient{Rank: task, Finalized: true}}},
			&api.StepEvent{Exit: &api.TaskExit{Task: task, Failure: data + text}})
	}
	return append(events,
		&api.StepEvent{Terminating: true, Quiet: true},
		&api.StepEvent{Fence: &api.Fence{Abort: text}},
		&api.StepEvent{Lost: text, Done: true, Failure: &job.Failure{Finding: job.Finding{Line: text}}})
}

func TestAttacks_CoverEveryKindOfMessage(t *testing.T) {
	isSet := map[string]bool{}
	for _, e := range attacks("bait") {
		for _, message := range []any{e, e.Fence, e.Output} {
			v := reflect.ValueOf(message).Elem()
			for i := 0; v.IsValid() && i < v.NumField(); i++ {
				name := v.Type().Name() + "." + v.Type().Field(i).Name
				isSet[name] = isSet[name] || !v.Field(i).IsZero()
			}
		}
	}
	for name, ok := range isSet {
		if !ok {
			t.Errorf("no attack sets api.%s; add one, and a rule to the agent's stepScope", name)
		}
	}
}

// standIn takes the place of a node's step server, and runs nothing.
type standIn struct {
	pb.UnimplementedNodeServer
	next atomic.Pointer[[]*api.StepEvent] // for the next step; the tasks of others just succeed
	id   *identity.Identity
	seen atomic.Pointer[api.StepStart] // of the latest step
}

func (s *standIn) Step(stream pb.Node_StepServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	var start api.StepStart
	var grant api.Grant
	if err := wire.Decode(first.Start, &start); err != nil {
		return err
	}
	if err := wire.Decode(start.Grant, &grant); err != nil {
		return err
	}
	s.seen.Store(&start)
	var events []*api.StepEvent
	for _, task := range grant.Nodes[first.Node].Tasks {
		events = append(events, &api.StepEvent{Exit: &api.TaskExit{Task: task}})
	}
	events = append(events, &api.StepEvent{Done: true})
	if next := s.next.Swap(nil); next != nil {
		events = *next
	}
	for _, e := range events {
		if err := stream.Send(&pb.StepStreamReply{Event: wire.Encode(nil, e)}); err != nil {
			return err
		}
	}
	return nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// takeOver kills a node's daemon, and serves its port with its key.
func takeOver(t *testing.T, c *cluster.Cluster, node string) *standIn {
	c.Kill("noded/" + node)
	home := filepath.Join(c.Dir, "noded", node)
	id, err := identity.Load(home + "/certs")
	check(t, err)
	port, err := os.ReadFile(home + "/data/steps.port")
	check(t, err)
	listener, err := rpc.NewTransport(id).ListenNode("127.0.0.1:"+string(port), slog.New(slog.DiscardHandler))
	check(t, err)
	s := &standIn{id: id}
	server := rpc.NewServer()
	pb.RegisterNodeServer(server, s)
	go server.Serve(listener.GRPC())
	t.Cleanup(func() {
		server.Stop()
		listener.Close()
	})
	return s
}

// trace runs a command line in a new directory. It returns the output, and the system calls that name a file or socket.
func trace(t *testing.T, c *cluster.Cluster, dir, line string) (output string, calls []string) {
	check(t, os.RemoveAll(dir))
	check(t, os.Mkdir(dir, 0o755))
	cmd := exec.Command("sh", "-c", "timeout 60 strace -f --seccomp-bpf -o trace -e trace=%file,connect "+line)
	cmd.Dir = dir
	cmd.Env = c.Env()
	out, _ := cmd.CombinedOutput() // a node can fail its step
	text, err := os.ReadFile(dir + "/trace")
	check(t, err)
	for _, m := range regexp.MustCompile(`(?m)^\d+ +(\w+)\([^"\n]*"(?:/proc/self/fd/\d+/)?([^"]*)"`).FindAllStringSubmatch(string(text), -1) {
		if m[1] != "getcwd" { // its path is a result, which strace may print on a later line
			calls = append(calls, m[1]+" "+m[2])
		}
	}
	if len(calls) == 0 {
		t.Fatalf("%s: nothing was traced:\n%s", line, out)
	}
	return string(out), calls
}

func TestRootCommands_TouchOnlyWhatTheyName(t *testing.T) {
	if _, err := exec.LookPath("strace"); err != nil || os.Getuid() != 0 {
		t.Skip("needs root and strace")
	}
	for _, line := range []string{
		"srun --jobid=1 -N2 --mpi=none true",
		"srun --jobid=1 -N2 --mpi=pmi2 true",
		"srun --jobid=1 -N2 --mpi=none --label --output=out.%t true",
		"sbcast --jobid=1 --force /etc/passwd copy",
	} {
		t.Run(line, func(t *testing.T) {
			c := cluster.Up(t, "--controllers", "1", "--nodes", "2")
			dir := cluster.SharedDir(t)
			c.MustRun(dir, "salloc", "-N2", "--no-shell")
			c.MustRun(dir, "srun", "--jobid=1", "-N2", "true")
			node := takeOver(t, c, "n2")
			out, expected := trace(t, c, dir+"/work", line)
			if out != "" {
				t.Fatalf("with an honest node: %s", out)
			}
			bait := dir + "/bait"
			all := attacks(bait)
			// Without the last messages, the step lasts until all spawned programs have ended.
			for _, events := range [][]*api.StepEvent{append(slices.Clone(all[:len(all)-3]), &api.StepEvent{Done: true}), all} {
				node.next.Store(&events)
				out, calls := trace(t, c, dir+"/work", line)
				if extra := slices.DeleteFunc(calls, func(call string) bool { return slices.Contains(expected, call) }); len(extra) > 0 {
					t.Errorf("the node caused %q", extra)
				}
				if _, err := os.Lstat(bait); err == nil {
					t.Error("the node created a file")
				}
				if !strings.Contains(out, bait) || regexp.MustCompile("forged|\x1b|panic").MatchString(out) {
					t.Errorf("want the messages of the node's own task only, without control characters; got %q", out)
				}
			}
		})
	}
}
