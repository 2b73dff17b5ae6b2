package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/api"
	v1 "muster/api/v1"
	"muster/test/framework/cluster"
)

// TestServiceReplica is the replica of TestService_KeepsReplicas.
func TestServiceReplica(t *testing.T) {
	if os.Getenv("MUSTER_PORT") == "" {
		return
	}
	listener, err := net.Listen("tcp", "127.0.0.1:"+os.Getenv("MUSTER_PORT"))
	for err == nil {
		var conn net.Conn
		if conn, err = listener.Accept(); err == nil {
			conn.Close()
		}
	}
	t.Fatal(err)
}

func TestService_KeepsReplicas(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir(), Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "2000")}
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	good := s.script("good.sh", fmt.Sprintf("#!/bin/sh\n#SBATCH --mem=100\nexec %s -test.run='^TestServiceReplica$'\n", program))
	service := func(args ...string) string {
		return s.MustRun(s.dir, "muster", append([]string{"service"}, args...)...)
	}
	var shown v1.Service
	awaitReady := func(event string, revision uint32, count int, accept func(ids []string) bool) (ids []string) {
		t.Helper()
		s.await(event, func() bool {
			shown = v1.Service{}
			if err := json.Unmarshal([]byte(service("show", "web", "--json")), &shown); err != nil {
				t.Fatal(err)
			}
			ids = nil
			for _, r := range shown.Replicas {
				if r.Ready && r.Revision == revision {
					ids = append(ids, fmt.Sprint(r.JobID))
				}
			}
			return len(ids) == count && int(shown.Ready) == count && (accept == nil || accept(ids))
		})
		return ids
	}
	wantOutput := func(want string, args ...string) {
		t.Helper()
		if out := s.Run(t.Context(), s.dir, "", args[0], args[1:]...); !strings.Contains(fmt.Sprint(out), want) {
			t.Errorf("%q: got %v, want %q", args, out, want)
		}
	}

	wantOutput("--replicas", "muster", "service", "create", "--help")
	wantOutput("follows the script", "muster", "service", "create", "web", good, "--replicas=2")
	service("create", "web", "--replicas=2", "-t", "10", good)
	ids := awaitReady("two replicas are ready", 1, 2, nil)
	wantOutput("replica of service web", "muster", "why", ids[0])
	wantOutput("Readiness=ready", "scontrol", "show", "job", ids[0])
	wantOutput("is a replica", "muster", "rerun", ids[0])
	wantOutput("is a replica", "scontrol", "requeue", ids[0])
	wantOutput(api.ServiceKeyPrefix, "muster", "service", "key", "create", "web", "ci")
	wantOutput("Revoked key ci", "muster", "service", "key", "revoke", "web", "ci")
	wantOutput("2/2", "muster", "service", "list")

	s.MustRun(s.dir, "scancel", ids[0])
	awaitReady("the canceled replica is replaced", 1, 2, func(now []string) bool { return !slices.Contains(now, ids[0]) })
	service("scale", "web", "1")
	service("update", "web", s.script("bad.sh", "#!/bin/sh\n#SBATCH --mem=100\nno-such-server\n"))
	awaitReady("the old revision outlives a failed update", 1, 1, func([]string) bool {
		notes := strings.Join(shown.Notes, " ")
		failed := regexp.MustCompile(`revision 2: Job (\d+)`).FindStringSubmatch(notes)
		if failed == nil {
			return false
		}
		var why struct{ Sentence string }
		if err := json.Unmarshal([]byte(s.MustRun(s.dir, "muster", "why", "--json", failed[1])), &why); err != nil {
			t.Fatal(err)
		}
		return strings.Contains(notes, "revision 2: "+strings.TrimSuffix(why.Sentence, ".")+" (")
	})
	t.Log(service("show", "web"))
	service("update", "web", good)
	awaitReady("the update is complete", 3, 1, nil)
	service("delete", "web")
	s.await("the replicas have ended", func() bool { return s.MustRun(s.dir, "squeue", "-h") == "" })
}
