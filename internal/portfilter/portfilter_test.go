package portfilter

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// enterNetwork moves the test's thread, and the commands that it starts, into a new network namespace.
func enterNetwork(t *testing.T) {
	runtime.LockOSThread() // the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skip("needs root with permission to create a network namespace")
	}
	for _, program := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs the packages iproute2 and nftables")
		}
	}
	run(t, "ip link set lo up")
}

func run(t *testing.T, line string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", line).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

func listen(t *testing.T, port string) {
	l, err := net.Listen("tcp", ":"+port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
}

func TestSet_AdmitsOnlyOwnerAndDaemon(t *testing.T) {
	enterNetwork(t)
	// The other host is the first namespace, and the node a second one.
	otherHost, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	defer otherHost.Close()
	remote := fmt.Sprintf("nsenter --net=/proc/%d/fd/%d ", os.Getpid(), otherHost.Fd())
	run(t, "ip link add host type veth peer name node; ip address add 192.0.2.2/24 dev host; ip link set host up")
	listen(t, "24000")
	enterNetwork(t)
	run(t, remote+"ip link set node netns $$; ip address add 192.0.2.1/24 dev node; ip link set node up")
	for _, port := range []string{"24000", "24001", "29500"} {
		listen(t, port)
	}
	owners := map[uint16]uint32{24000: 1000}
	for port := uint16(24001); port < 26000; port++ {
		owners[port] = 1001
	}
	if err := TableOf("node").Set(owners); err != nil {
		t.Fatal(err)
	}

	const owner, other = "setpriv --reuid=1000 ", "setpriv --reuid=1001 "
	for _, c := range []struct {
		caller, address string
		want            bool
	}{
		{"", "127.0.0.1/24000", true},
		{owner, "127.0.0.1/24000", true}, {owner, "::1/24000", true}, {owner, "192.0.2.1/24000", true},
		{owner + "unshare --map-root-user ", "127.0.0.1/24000", true},
		{owner, "127.0.0.1/24001", false},
		{other, "127.0.0.1/24000", false}, {other, "127.1.2.3/24000", false}, {other, "192.0.2.1/24000", false},
		{other, "::1/24000", false}, {other, "::ffff:127.0.0.1/24000", false},
		{other + "unshare --map-user=1000 ", "127.0.0.1/24000", false},
		{other, "127.0.0.1/24001", true}, {other, "127.0.0.1/29500", true}, {other, "192.0.2.2/24000", true},
		{remote, "192.0.2.1/24000", false}, {remote, "192.0.2.1/29500", true},
	} {
		out := run(t, c.caller+"bash -c ': </dev/tcp/"+c.address+"' || true")
		if c.want && out != "" || !c.want && !strings.Contains(out, "Connection refused") {
			t.Errorf("%s%s: got %q, want a connection: %t", c.caller, c.address, out, c.want)
		}
	}
}

func TestSet_EndsEarlierConnectionOfAnotherUser(t *testing.T) {
	enterNetwork(t)
	listen(t, "24000")
	unix.Setfsuid(1001) // for this thread only
	conn, err := net.Dial("tcp", "127.0.0.1:24000")
	unix.Setfsuid(0)
	if err := errors.Join(err, TableOf("node").Set(map[uint16]uint32{24000: 1000})); err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(10 * time.Second))
	fmt.Fprintln(conn, "GET /")
	if _, err := io.ReadAll(conn); !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}

func TestTable_LeavesOtherRulesAlone(t *testing.T) {
	enterNetwork(t)
	before := run(t, "nft 'add table inet site; add chain inet site input; add rule inet site input tcp dport 22 accept'; nft list ruleset")
	table := TableOf("node")
	for range 2 {
		if err := table.Set(map[uint16]uint32{24000: 1000}); err != nil || !table.IsSet() {
			t.Fatalf("the table is not set: %v", err)
		}
	}
	if rules := run(t, "nft list ruleset"); strings.Count(rules, "reject with tcp reset") != 3 {
		t.Errorf("nft lists:\n%s", rules)
	}
	if err := table.Remove(); err != nil || table.IsSet() {
		t.Fatalf("the table remains: %v", err)
	}
	if after := run(t, "nft list ruleset"); after != before {
		t.Errorf("the rules are\n%swant\n%s", after, before)
	}
}
