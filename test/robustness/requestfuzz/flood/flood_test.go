package flood

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"muster/test/framework/cluster"
)

var (
	duration  = flag.Duration("duration", 0, "how long to run random rounds after the fixed ones")
	firstSeed = flag.Uint64("seed", 1, "seed of the first random round")
)

const (
	kib = 1 << 10
	mib = 1 << 20
)

// Bounds on the daemons. Keep them consistent with docs/reference/limits.md.
const (
	controllerDataLimit = 1024 * mib // RLIMIT_DATA
	maxControllerMemory = 768 * mib  // peak resident size
	maxNodeMemory       = 256 * mib
	maxErrorBytes       = 32 * kib
	maxLogLineBytes     = 4 * kib
	maxLogBytesPerRound = 128 * kib
	// probeTimeout only tells a slow answer on a busy host from none.
	probeTimeout = 30 * time.Second
)

// An attack ends when it has sent everything, or after attackTimeout. What it keeps open stays open until the
// probes have been answered once more.
const attackTimeout = 3 * time.Second

func TestFlood(t *testing.T) {
	s := newSite(t)
	for i := 0; i < max(len(userAttacks), len(anonymousAttacks)) && !s.hasLostDaemon; i++ {
		s.runRound(t, nil, userAttacks[i%len(userAttacks)], anonymousAttacks[i%len(anonymousAttacks)])
	}
	for seed, end := *firstSeed, time.Now().Add(*duration); time.Now().Before(end) && !s.hasLostDaemon; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			s.runRound(t, random, userAttacks[random.IntN(len(userAttacks))], anonymousAttacks[random.IntN(len(anonymousAttacks))])
		})
	}
}

// site is a cluster of one controller and one node.
type site struct {
	*cluster.Cluster
	address     string // of the controller's HTTP port
	nodeMetrics string // address
	ports       []string
	token       string // of the hostile user
	otherUser   string
	daemons     []daemon

	hasLostDaemon bool
}

type daemon struct {
	name      string
	process   procfs.Proc
	maxMemory uint64
}

func newSite(t *testing.T) *site {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1")}
	_, s.address, _ = strings.Cut(s.URL(), "://")
	s.token = s.Token(t, cluster.OrdinaryUser(t))
	s.otherUser = cluster.OrdinaryUser(t) // without root, the attacker must also submit the jobs
	if os.Getuid() == 0 {
		s.otherUser = cluster.SecondUser(t)
	}
	for name, maxMemory := range map[string]uint64{"c1": maxControllerMemory, "n1": maxNodeMemory} {
		process, err := procfs.NewProc(s.PID(name))
		if err != nil {
			t.Fatal(err)
		}
		s.daemons = append(s.daemons, daemon{name, process, maxMemory})
		s.ports = append(s.ports, listeningAddresses(t, process)...)
	}
	if len(s.ports) != 4 {
		t.Fatalf("the daemons listen on %v, want an RPC port and an HTTP port each", s.ports)
	}
	if err := unix.Prlimit(s.PID("c1"), unix.RLIMIT_DATA, &unix.Rlimit{Cur: controllerDataLimit, Max: controllerDataLimit}, nil); err != nil {
		t.Fatal(err)
	}
	body, err := probe("http://" + s.address + "/sd/nodes")
	var groups []struct{ Targets []string }
	if err != nil || json.Unmarshal(body, &groups) != nil || len(groups) != 1 {
		t.Fatalf("find the node's metrics: %s, %v", body, err)
	}
	s.nodeMetrics = groups[0].Targets[0]
	return s
}

func listeningAddresses(t *testing.T, process procfs.Proc) (addresses []string) {
	const listening = 10 // TCP_LISTEN
	targets, err := process.FileDescriptorTargets()
	if err != nil {
		t.Fatal(err)
	}
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		t.Fatal(err)
	}
	//lint:ignore SA1019 netlink is faster, but would add a module for two lookups in a test
	sockets, err := proc.NetTCP()
	if err != nil {
		t.Fatal(err)
	}
	//lint:ignore SA1019 likewise
	sockets6, _ := proc.NetTCP6() // the host may lack IPv6
	for _, socket := range append(sockets, sockets6...) {
		for _, target := range targets {
			if socket.St == listening && target == fmt.Sprintf("socket:[%d]", socket.Inode) {
				addresses = append(addresses, "127.0.0.1:"+strconv.FormatUint(socket.LocalPort, 10))
			}
		}
	}
	return addresses
}

// probeVariable names a URL that the test program prints instead of running the tests.
const probeVariable = "FLOOD_PROBE_URL"

func TestMain(m *testing.M) {
	url := os.Getenv(probeVariable)
	if url == "" {
		os.Exit(m.Run())
	}
	body, err := fetch(url)
	if err == nil {
		_, err = os.Stdout.Write(body)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// probe fetches a URL from a process of its own. In this one, the attackers' goroutines can delay the request
// until the daemon has closed the silent connection.
func probe(url string) ([]byte, error) {
	var stderr strings.Builder
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), probeVariable+"="+url)
	cmd.Stderr = &stderr
	body, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("probe: %w: %s", err, &stderr)
	}
	return body, nil
}

// fetch gets a URL on a new connection, as a load balancer does.
func fetch(url string) ([]byte, error) {
	client := http.Client{Timeout: probeTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	start := time.Now()
	response, err := client.Get(url)
	if err != nil {
		return nil, fmt.Errorf("after %v: %w", time.Since(start), err) // tells an eviction from a timeout
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s: %.200s", url, response.Status, body)
	}
	return body, err
}

// runRound runs attacks at once, and checks the bounds. If random is nil, they use their largest sizes.
func (s *site) runRound(t *testing.T, random *rand.Rand, attacks ...attack) {
	var names []string
	for _, a := range attacks {
		names = append(names, a.name)
	}
	t.Run(strings.Join(names, " and "), func(t *testing.T) {
		logSizes := map[string]int{}
		for _, d := range s.daemons {
			logSizes[d.name] = len(s.readLog(t, d.name))
			// Reset the peak. A kernel that does not allow it reports the peak of all rounds so far.
			_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", d.process.PID), []byte("5"), 0)
		}
		defer func() {
			for _, d := range s.daemons {
				s.checkDaemon(t, d, logSizes[d.name])
			}
		}()

		held, release := context.WithCancel(t.Context())
		var requests sync.WaitGroup
		defer requests.Wait()
		defer release()
		sending, stop := context.WithTimeout(held, attackTimeout)
		defer stop()
		var senders sync.WaitGroup
		for _, a := range attacks {
			r := &round{site: s, t: t, held: held, sending: sending, requests: &requests}
			if random != nil {
				r.random = rand.New(rand.NewPCG(random.Uint64(), 0))
			}
			senders.Go(func() { a.run(r) })
		}
		requests.Go(func() {
			senders.Wait()
			stop()
		})
		for isLast := false; !isLast && !t.Failed(); {
			select {
			case <-sending.Done():
				isLast = true
			case <-time.After(100 * time.Millisecond):
			}
			s.checkService(t)
		}
	})
}

// checkService checks that the clients that do not attack are served.
func (s *site) checkService(t *testing.T) {
	for _, url := range []string{"http://" + s.address + "/readyz", "http://" + s.nodeMetrics + "/metrics"} {
		if _, err := probe(url); err != nil {
			t.Fatal(err)
		}
	}
	s.RunAs(t, s.otherUser, "/", "sbatch", "--hold", "--wrap", "true")
}

func (s *site) readLog(t *testing.T, name string) string {
	text, err := os.ReadFile(filepath.Join(s.Dir, "log", name+".log"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// checkDaemon checks the peak memory of a daemon, and its log from the given offset on.
func (s *site) checkDaemon(t *testing.T, d daemon, logOffset int) {
	log := s.readLog(t, d.name)[logOffset:]
	status, err := d.process.NewStatus()
	if err != nil || status.VmHWM == 0 {
		s.hasLostDaemon = true
		t.Fatalf("%s has exited: %.1000s", d.name, log)
	}
	t.Logf("%s: peak of %d MiB, %d bytes of log", d.name, status.VmHWM/mib, len(log))
	if status.VmHWM > d.maxMemory {
		t.Errorf("%s took %d MiB, want at most %d", d.name, status.VmHWM/mib, d.maxMemory/mib)
	}
	if len(log) > maxLogBytesPerRound {
		t.Errorf("%s logged %d bytes, want at most %d: %.1000s", d.name, len(log), maxLogBytesPerRound, log)
	}
	for line := range strings.Lines(log) {
		if len(line) > maxLogLineBytes || strings.Contains(line, "recovered from a panic") {
			t.Fatalf("%s logged a line of %d bytes: %.1000s", d.name, len(line), line)
		}
	}
}

// attack is a way to make a daemon spend resources.
type attack struct {
	name string
	run  func(*round)
}

// round is one run of an attack.
type round struct {
	*site
	t        *testing.T
	random   *rand.Rand
	sending  context.Context // done when the attack must stop sending
	held     context.Context // done when it must close what it keeps open
	requests *sync.WaitGroup // goroutines that end with held
}

// upTo returns a size between 1 and largest. Its logarithm is uniform, except that largest is frequent.
func (r *round) upTo(largest int) int {
	if r.random == nil || r.random.IntN(2) == 0 {
		return largest
	}
	return max(1, largest>>r.random.IntN(12))
}

// repeat calls f count times, from the given number of goroutines, or until the attack must stop. It does not
// wait for calls that are still in progress then.
func (r *round) repeat(count, parallel int, f func(i int)) {
	slots := make(chan struct{}, parallel)
	for i := range count + parallel {
		select {
		case slots <- struct{}{}:
		case <-r.sending.Done():
			return
		}
		if i < count {
			r.requests.Go(func() {
				defer func() { <-slots }()
				f(i)
			})
		}
	}
}

// keep closes c at the end of the round.
func (r *round) keep(c io.Closer) { context.AfterFunc(r.held, func() { c.Close() }) }

func (r *round) checkErrorSize(request string, size int) {
	if size > maxErrorBytes {
		r.t.Errorf("%.100s: the error has at least %d bytes, want at most %d", request, size, maxErrorBytes)
	}
}
