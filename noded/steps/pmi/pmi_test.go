package pmi

import (
	"bufio"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// client is a fake MPI process.
type client struct {
	t  *testing.T
	c  net.Conn
	in *bufio.Reader
}

// dial connects a process to a server.
func dial(t *testing.T, s *Server, rank int) *client {
	a, b := net.Pipe()
	closed := make(chan struct{})
	go func() {
		s.Serve(b, rank, closed)
		b.Close()
	}()
	t.Cleanup(func() {
		close(closed)
		a.Close()
	})
	return &client{t, a, bufio.NewReader(a)}
}

func (c *client) sendLine(line string) { fmt.Fprintln(c.c, line) }

func (c *client) expectLine(want string) {
	c.t.Helper()
	got, err := c.in.ReadString('\n')
	got = strings.TrimSpace(got)
	if got != want {
		c.t.Errorf("got %q (%v), want %q", got, err, want)
	}
}

// command sends a PMI-2 command and returns the response.
func (c *client) command(words string) string {
	c.t.Helper()
	c.send(words)
	return c.receive()
}

// send sends a PMI-2 command.
func (c *client) send(words string) {
	c.t.Helper()
	out, err := parseCommand([]byte(words + ";"))
	if err != nil {
		c.t.Fatal(err)
	}
	c.c.Write(out.encode())
}

func (c *client) receive() string {
	c.t.Helper()
	in, err := readCommand(c.in)
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.TrimSpace(string(in.encode()[lengthSize:]))
}

// newServers returns the servers of a program on two nodes, with two processes on the first and
// one on the second.
func newServers(t *testing.T) []*Server {
	var mu sync.Mutex
	pairs := map[string][]Pair{}
	arrived := map[string]int{}
	var warned atomic.Int32
	t.Cleanup(func() {
		if t.Name() != "TestLibrary" && warned.Load() != 3 { // each process has one failing spawn
			t.Errorf("got %d spawn warnings, want 3", warned.Load())
		}
	})
	nodes := []*Server{{Name: "kvs", Size: 3, Ranks: []int{0, 1}}, {Name: "kvs", Size: 3, Ranks: []int{2}}}
	gather := func(m Fence) {
		mu.Lock()
		defer mu.Unlock()
		if strings.HasPrefix(m.Name, SpawnPrefix) { // respond as srun does
			m.Pairs = []Pair{{SpawnResultKey(m.Name), map[string]string{"1": "", "9": "no room"}[m.Pairs[0].Value]}}
		}
		pairs[m.Name] = append(pairs[m.Name], m.Pairs...)
		arrived[m.Name]++
		if m.Broadcast || arrived[m.Name] == len(nodes) {
			for _, n := range nodes {
				if err := n.CompleteFence(m.Name, pairs[m.Name]); err != nil {
					t.Error(err)
				}
			}
		}
	}
	for _, n := range nodes {
		n.SendFence = gather
		n.Warn = func(text string) {
			if text != errSpawn2 && text != "MPI_Comm_spawn: no room" {
				t.Error(text)
			}
			warned.Add(1)
		}
		n.Preload(Pair{MappingKey, "(vector,(0,1,2),(1,1,1))"})
	}
	return nodes
}

// connectAll connects a client for each of the program's processes.
func connectAll(t *testing.T) (clients []*client) {
	for _, n := range newServers(t) {
		for _, rank := range n.Ranks {
			clients = append(clients, dial(t, n, rank))
		}
	}
	return clients
}

// A pair stored on one node can be read on the other after the barrier.
func TestVersion1_PairsReachAllNodes(t *testing.T) {
	clients := connectAll(t)
	for i, c := range clients {
		c.sendLine("cmd=init pmi_version=1 pmi_subversion=1")
		c.expectLine("cmd=response_to_init pmi_version=1 pmi_subversion=1 rc=0")
		c.sendLine(fmt.Sprintf("cmd=put kvsname=kvs key=P%d value=address of %d", i, i))
		c.expectLine("cmd=put_result rc=0 msg=success")
	}
	clients[0].sendLine("cmd=get kvsname=kvs key=P2")
	clients[0].expectLine("cmd=get_result rc=-1 msg=key_P2_not_found value=unknown")
	for _, c := range clients {
		c.sendLine("cmd=barrier_in")
	}
	for i, c := range clients {
		c.expectLine("cmd=barrier_out")
		other := (i + 2) % 3
		c.sendLine(fmt.Sprintf("cmd=get kvsname=kvs key=P%d", other))
		c.expectLine(fmt.Sprintf("cmd=get_result rc=0 msg=success value=address of %d", other))
		c.sendLine("cmd=put kvsname=another key=x value=y")
		c.expectLine("cmd=put_result rc=-1 msg=invalid_key_or_value")
		c.sendLine("mcmd=spawn\nnprocs=1\nexecname=other\ntotspawns=1\nargcnt=1\narg1=a b=c\nendcmd")
		c.expectLine("cmd=spawn_result rc=0")
		c.sendLine("mcmd=spawn\nnprocs=9\nexecname=other\ntotspawns=1\nendcmd")
		c.expectLine("cmd=spawn_result rc=-1 errcodes=-1")
	}
	for i := range clients {
		for _, x := range []struct{ send, want string }{
			{"lookup_name service=sum", "lookup_result rc=-1 info=fail msg=name_not_published"},
			{"publish_name service=sum port=tag#0$host$", "publish_result rc=0 info=ok msg=success"},
			{"lookup_name service=sum", "lookup_result rc=0 info=ok msg=success port=tag#0$host$"},
			{"unpublish_name service=sum", "unpublish_result rc=0 info=ok msg=success"},
		} {
			// A change to a name is visible to the next lookup on any node.
			asker := clients[(i+strings.Count(x.want, "lookup"))%len(clients)]
			asker.sendLine("cmd=" + x.send)
			asker.expectLine("cmd=" + x.want)
		}
	}
	for _, c := range clients {
		c.sendLine("cmd=finalize")
		c.expectLine("cmd=finalize_ack")
	}
}

// TestVersion2 covers the same exchange over PMI-2.
func TestVersion2(t *testing.T) {
	clients := connectAll(t)
	for i, c := range clients {
		c.sendLine("cmd=init pmi_version=2 pmi_subversion=0")
		c.expectLine("cmd=response_to_init rc=0 pmi_version=2 pmi_subversion=0")
		for _, x := range []struct{ send, want string }{
			{fmt.Sprintf("cmd=fullinit;pmijobid=kvs;pmirank=%d;threaded=FALSE", i),
				fmt.Sprintf("cmd=fullinit-response;rc=0;pmi-version=2;pmi-subversion=0;rank=%d;size=3;appnum=0;debugged=FALSE;pmiverbose=FALSE;", i)},
			{"cmd=job-getid", "cmd=job-getid-response;rc=0;jobid=kvs;"},
			{"cmd=info-getjobattr;key=PMI_process_mapping", "cmd=info-getjobattr-response;rc=0;found=TRUE;value=(vector,(0,1,2),(1,1,1));"},
			{"cmd=info-getjobattr;key=universeSize", "cmd=info-getjobattr-response;rc=0;found=TRUE;value=3;"},
			{"cmd=info-getjobattr;key=other", "cmd=info-getjobattr-response;rc=0;found=FALSE;"},
			{fmt.Sprintf("cmd=kvs-put;key=P%d;value=of %d;;x=1", i, i), "cmd=kvs-put-response;rc=0;"},
			{"cmd=kvs-put;key=P;value=" + strings.Repeat("x", maxValue+1), "cmd=kvs-put-response;rc=7;errmsg=key or value too long, or the process or its node has exceeded its quota;"},
			{"cmd=spawn;ncmds=1", "cmd=spawn-response;rc=-1;errmsg=" + errSpawn2 + ";"},
			{"cmd=name-lookup;name=x", "cmd=name-lookup-response;rc=-1;errmsg=name is not published;"},
			{fmt.Sprintf("cmd=name-publish;name=of %d;port=p%d", i, i), "cmd=name-publish-response;rc=0;"},
			{fmt.Sprintf("cmd=name-lookup;name=of %d", i/2), fmt.Sprintf("cmd=name-lookup-response;rc=0;value=p%d;", i/2)},
			{"cmd=job-connect;jobid=1.1", "cmd=job-connect-response;rc=-1;errmsg=job-connect is not supported: an MPI program is confined to one step;"},
		} {
			if got := c.command(x.send); got != x.want {
				t.Errorf("request %.60s from rank %d: got\n%s, want\n%s", x.send, i, got, x.want)
			}
		}
	}
	// One thread waits at the barrier while another sends a request.
	clients[0].send("cmd=kvs-fence;thrid=0x1")
	if got := clients[0].command("cmd=kvs-get;thrid=0x2;key=P2"); got != "cmd=kvs-get-response;thrid=0x2;rc=0;found=FALSE;" {
		t.Errorf("before the barrier: %s", got)
	}
	// A node attribute can be waited for and is visible only on its node.
	clients[1].send("cmd=info-getnodeattr;key=segment;wait=TRUE")
	clients[0].send("cmd=info-putnodeattr;key=segment;value=/dev/shm/1")
	for i, want := range []string{"cmd=info-putnodeattr-response;rc=0;", "cmd=info-getnodeattr-response;rc=0;found=TRUE;value=/dev/shm/1;"} {
		if got := clients[i].receive(); got != want {
			t.Errorf("attribute of a node: %s, want %s", got, want)
		}
	}
	if got := clients[2].command("cmd=info-getnodeattr;key=segment;wait=FALSE"); got != "cmd=info-getnodeattr-response;rc=0;found=FALSE;" {
		t.Errorf("attribute of another node: %s", got)
	}
	clients[1].send("cmd=kvs-fence")
	clients[2].send("cmd=kvs-fence")
	for i, c := range clients {
		if got := c.receive(); !strings.HasPrefix(got, "cmd=kvs-fence-response;") {
			t.Errorf("barrier: %s", got)
		}
		other := (i + 2) % 3
		if got, want := c.command(fmt.Sprintf("cmd=kvs-get;key=P%d", other)), fmt.Sprintf("cmd=kvs-get-response;rc=0;found=TRUE;value=of %d;;x=1;", other); got != want {
			t.Errorf("after the barrier: %s, want %s", got, want)
		}
	}
	for i, c := range clients {
		c.send(fmt.Sprintf("cmd=ring;ring-count=1;ring-left=v%d;ring-right=v%d", i, i))
	}
	for i, c := range clients {
		if got, want := c.receive(), fmt.Sprintf("cmd=ring-response;rc=0;ring-count=%d;ring-left=v%d;ring-right=v%d;", i, (i+2)%3, (i+1)%3); got != want {
			t.Errorf("ring: %s, want %s", got, want)
		}
		if got := c.command("cmd=finalize"); got != "cmd=finalize-response;rc=0;" {
			t.Errorf("end: %s", got)
		}
	}
}

// Malformed input closes the connection without a response or unbounded memory use.
func TestServe_RejectsMalformedInput(t *testing.T) {
	const hello2 = "cmd=init pmi_version=2 pmi_subversion=0\n"
	for _, input := range []string{
		"rubbish\n", strings.Repeat("x", 10_000), "cmd=put key=a value=b\n", "cmd=init pmi_version=1 pmi_subversion=1\ncmd=unheard of\n",
		hello2 + "999999cmd=fullinit;", hello2 + "-1    ", hello2 + "4     cmd=", hello2 + "10    cmd=other;", hello2 + "4     x=1;",
		hello2 + "23    cmd=fullinit;pmirank=7;",
	} {
		s := &Server{Name: "kvs", Size: 4, Ranks: []int{1}}
		a, b := net.Pipe()
		done := make(chan error, 1)
		go func() {
			done <- s.Serve(b, 1, nil)
			b.Close()
		}()
		go bufio.NewReader(a).WriteTo(new(strings.Builder))
		a.Write([]byte(input))
		a.Close()
		if err := <-done; err == nil {
			t.Errorf("Serve accepted %.60q", input)
		}
	}
}

// The data stored per process and per fence is bounded.
func TestPut_EnforcesQuotas(t *testing.T) {
	s := &Server{Name: "kvs", Size: 1, Ranks: []int{0}}
	p := &process{server: s}
	value := strings.Repeat("x", maxValue)
	for n := 0; p.put(Pair{fmt.Sprint(n), value}); n++ {
		if n > maxProcessBytes/maxValue {
			t.Fatalf("accepted %d pairs of %d bytes", n, maxValue)
		}
	}
	if s.kvsBytes > maxProcessBytes || s.kvsBytes < maxProcessBytes-2*maxValue {
		t.Errorf("accepted %d bytes, want nearly %d", s.kvsBytes, maxProcessBytes)
	}
	for range maxFenceBytes / maxProcessBytes {
		p = &process{server: s}
		for n := 0; p.put(Pair{fmt.Sprint(n), value}); n++ {
		}
	}
	if s.pendingBytes > maxFenceBytes || s.pendingBytes < maxFenceBytes-2*maxValue {
		t.Errorf("node has %d bytes pending for a fence, want nearly %d", s.pendingBytes, maxFenceBytes)
	}
}

// The store is bounded even for very many small pairs.
func TestCompleteFence_EnforcesStoreLimit(t *testing.T) {
	s := &Server{}
	for n := 0; ; n += 1000 {
		pairs := make([]Pair, 1000)
		for i := range pairs {
			pairs[i].Key = strconv.Itoa(n + i)
		}
		if err := s.CompleteFence("", pairs); err != nil {
			return
		}
		if n > maxStoreBytes/pairOverhead {
			t.Fatal("the key-value store has no size limit")
		}
	}
}

func TestMapping(t *testing.T) {
	for _, c := range []struct {
		nodes []int
		want  string
	}{
		{[]int{0, 0, 1, 1}, "(vector,(0,2,2))"}, {[]int{0, 1, 2, 3}, "(vector,(0,4,1))"},
		{[]int{0, 1, 0, 1}, "(vector,(0,2,1),(0,2,1))"}, {[]int{0, 0, 1}, "(vector,(0,1,2),(1,1,1))"},
	} {
		if got := Mapping(c.nodes); got != c.want {
			t.Errorf("ranks on nodes %v: %s, want %s", c.nodes, got, c.want)
		}
	}
}

// FuzzCommand checks that parsing never panics and that accepted commands round-trip.
func FuzzCommand(f *testing.F) {
	for _, seed := range []string{"cmd=fullinit;pmijobid=1.0;pmirank=0;threaded=FALSE;", "cmd=kvs-put;key=a;value=x;;y=;", "cmd=;", "=;", "cmd=a;b"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := parseCommand(b)
		if err != nil {
			return
		}
		if got := c.encode()[lengthSize:]; string(got) != string(b) {
			t.Errorf("%q parsed as %v, which encodes as %q", b, c, got)
		}
	})
}
