package mpi

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// taskFunctions is the beginning of a task's script. fence publishes 800 bytes and passes a PMI barrier, and idle waits
// for signals.
const taskFunctions = `
pmi() { echo "$*" >&$PMI_FD; read -u $PMI_FD; }
fence() {
	pmi cmd=init pmi_version=1 pmi_subversion=1
	pmi cmd=put kvsname=$PMI_JOBID key=k$PMI_RANK value=$(printf %0800d 0)
	pmi cmd=barrier_in
}
idle() { while :; do sleep 1000 & wait; done; }
trap 'echo signaled' USR1
trap exit USR2
`

// startStep submits a job whose srun runs script once on each node. It returns the job's ID and srun's input. The output
// is in the file "out".
func (s *session) startStep(t *testing.T, nodes int, options, script string) (id string, input *os.File) {
	t.Helper()
	s.mustShell(t, "rm -f in out pid; mkfifo in")
	if err := os.WriteFile(filepath.Join(s.dir, "task"), []byte(taskFunctions+script), 0o644); err != nil {
		t.Fatal(err)
	}
	input, err := os.OpenFile(filepath.Join(s.dir, "in"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { input.Close() })
	id = s.mustShell(t, fmt.Sprintf(`sbatch --parsable -w 'n[1-%d]' -N%[1]d -o out --wrap 'sh -c "echo \$\$ >pid; exec srun %s bash task" <in; echo ended'`, nodes, options))
	return strings.TrimSpace(id), input
}

func (s *session) mustShell(t *testing.T, line string) string {
	t.Helper()
	stdout, stderr, code := s.shell(line)
	if code != 0 {
		t.Fatalf("%s: exit code %d\n%s", line, code, stderr)
	}
	return stdout
}

// awaitOutput waits until the file "out" has text count times.
func (s *session) awaitOutput(t *testing.T, text string, count int) {
	t.Helper()
	var out []byte
	defer func() {
		if t.Failed() {
			t.Logf("the output ends with:\n%s", out[max(0, len(out)-2000):])
		}
	}()
	poll.Until(t, fmt.Sprintf("%d times %q", count, text), func() bool {
		out, _ = os.ReadFile(filepath.Join(s.dir, "out")) // missing until the job starts
		return strings.Count(string(out), text) == count
	})
}

// stepBytes returns the bytes that each open connection to a node's daemon has received, by its peer. The daemon also
// listens for metrics, which nobody reads here, and ss lists the ports in no fixed order.
func (s *session) stepBytes(t *testing.T, node string) map[string]int {
	t.Helper()
	var ports []string
	for _, m := range regexp.MustCompile(fmt.Sprintf(`:(\d+) .*pid=%d,`, s.PID(node))).FindAllStringSubmatch(s.mustShell(t, "ss -Hltnp"), -1) {
		ports = append(ports, "sport = :"+m[1])
	}
	if len(ports) == 0 {
		t.Fatalf("the daemon of %s has no port", node)
	}
	counts := map[string]int{}
	for _, m := range regexp.MustCompile(`(\S+:\d+) *\n.*bytes_received:(\d+)`).FindAllStringSubmatch(s.mustShell(t, "ss -Htni "+strings.Join(ports, " or ")), -1) {
		counts[m[1]], _ = strconv.Atoi(m[2]) // only digits match
	}
	return counts
}

// measurePhases runs steps on the first nodes of the cluster, and returns the bytes that one node receives in each phase.
func (s *session) measurePhases(t *testing.T, nodes int, modexProgram string) map[string]int {
	const observed = "n5"
	phases := map[string]int{}
	s.mustShell(t, "sbatch -W -N2 -w n1,"+observed+" --wrap 'srun true'") // so that no launch counts a handshake
	before := s.stepBytes(t, observed)
	record := func(phase string) {
		after := s.stepBytes(t, observed)
		for peer, count := range after {
			phases[phase] += count - before[peer]
		}
		if phases[phase] <= 0 {
			t.Fatalf("no bytes were counted for the phase %q", phase)
		}
		before = after
	}
	_, input := s.startStep(t, nodes, "--mpi=pmi2", `echo launched
head -c 50000 >/dev/null; echo consumed
read; yes $(printf %0999d 0) | head -600; echo written
read; fence; echo fenced
read; echo resumed
idle`)
	advance := func(phase, text, reply string) {
		if _, err := input.WriteString(text); err != nil {
			t.Fatal(err)
		}
		s.awaitOutput(t, reply, nodes)
		record(phase)
	}
	advance("launch", "", "launched")
	advance("input", strings.Repeat("x", 50000), "consumed")
	advance("output", "\n", "written")
	advance("fence", "\n", "fenced")
	delete(phases, "fence") // every node needs all of it
	s.Kill("noded/n1")
	s.Start("noded/n1")
	advance("restart", "\n", "resumed")
	s.mustShell(t, "kill -USR1 $(cat pid)")
	advance("signal", "", "signaled")
	s.mustShell(t, "kill -USR2 $(cat pid)")
	s.awaitOutput(t, "ended", 1)
	record("end")

	_, input = s.startStep(t, nodes, "--mpi=pmix", "exec "+modexProgram)
	s.awaitOutput(t, "fetched", nodes)
	input.Close()
	s.awaitOutput(t, "ended", 1)
	record("launch and direct modex")
	return phases
}

func TestStep_BytesPerNodeDoNotGrowWithWidth(t *testing.T) {
	const narrow, wide = 8, 32
	s := &session{dir: t.TempDir()}
	flags, _ := exec.Command("pkg-config", "--cflags", "--libs", "pmix").Output() // without PMIx, compile skips the test
	program := s.compile(t, "testdata/neighbor.c", "libpmix-dev", "cc", strings.Fields(string(flags))...)
	s.Cluster = cluster.Up(t, "--controllers", "1", "--nodes", strconv.Itoa(wide))
	few := s.measurePhases(t, narrow, program)
	many := s.measurePhases(t, wide, program)
	for phase := range few {
		allowed := 300 // for keepalives and the framing of TLS records
		if phase == "restart" || strings.HasPrefix(phase, "launch") {
			allowed += (wide - narrow) * 30 // for the node list
		}
		t.Logf("%s: %d bytes among %d nodes, %d among %d", phase, few[phase], narrow, many[phase], wide)
		if many[phase] > few[phase]+allowed {
			t.Errorf("%s: the bytes grew by more than %d", phase, allowed)
		}
	}
}

func TestStep_SilentNodeDelaysNoOther(t *testing.T) {
	t.Parallel()
	s := &session{cluster.Up(t, "--controllers", "1", "--nodes", "3"), t.TempDir()}
	// The first step leaves a connection open, which then takes data until its window is full.
	s.mustShell(t, `printf '#!/bin/sh\necho granted >>out; read x <go\n' >gate; chmod +x gate; mkfifo go; sbatch -W -N3 --wrap 'srun true'`)
	id, input := s.startStep(t, 3, "--prolog=./gate", "head -c 4000000 | wc -c; idle")
	s.awaitOutput(t, "granted", 1)
	silent := s.PID("n2")
	if err := syscall.Kill(silent, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(silent, syscall.SIGCONT)
	s.mustShell(t, "echo >go")
	go input.Write(make([]byte, 4000000)) // the tasks count it
	s.awaitOutput(t, "4000000", 2)
	s.mustShell(t, "kill -USR1 $(cat pid)")
	s.awaitOutput(t, "signaled", 2)
	const notice = "is waiting for n2 to start tasks"
	s.awaitOutput(t, notice, 1)
	poll.Until(t, "muster why to name the node", func() bool { return strings.Contains(s.mustShell(t, "muster why "+id), notice) })
}

func TestFence_NamesMissingNode(t *testing.T) {
	t.Parallel()
	s := &session{cluster.Up(t, "--controllers", "1", "--nodes", "3"), t.TempDir()}
	id, input := s.startStep(t, 3, "--mpi=pmi2 --input=1", "read; fence; echo fenced; idle")
	const notice = "is waiting for n2 to reach a PMI fence"
	isExplained := func() bool { return strings.Contains(s.mustShell(t, "muster why "+id), "Step 0 "+notice) }
	s.awaitOutput(t, notice, 1)
	poll.Until(t, "muster why to name the node", isExplained)
	input.Close()
	s.awaitOutput(t, "fenced", 3)
	poll.Until(t, "muster why to drop the node", func() bool { return !isExplained() })
}
