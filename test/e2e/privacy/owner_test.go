package privacy

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creack/pty"
	"github.com/google/nftables"

	"muster/api"
	"muster/api/pb"
	v1 "muster/api/v1"
	"muster/test/framework/cluster"
)

func TestRoot_WatchesButDoesNotEnterJobs(t *testing.T) {
	s := newSite(t)
	s.sbatch(s.script(`srun bash -c 'printf "\e]0;title\a\n"; echo >started; sleep infinity'`))
	s.awaitFile("started")
	for _, line := range []string{"srun --jobid=1 --overlap touch entered", "sbcast -j 1 /etc/passwd $PWD/entered"} {
		s.want("root", line, "sudo -u "+owner)
		s.want(administrator, line, "only the owner of job 1")
	}
	if exists(s.dir + "/entered") {
		t.Error("a refused command has run")
	}
	s.want(owner, "srun --jobid=1 --overlap id -un", owner)
	s.want("root", "sstat -nP -j 1.0 -o JobID,NTasks", "1.0|1")

	sattach := exec.CommandContext(t.Context(), filepath.Join(s.Bin, "sattach"), "1.0")
	sattach.Env = s.root.Env()
	terminal, err := pty.Start(sattach)
	s.check(err)
	t.Cleanup(func() { sattach.Wait() })
	defer terminal.Close()
	if line, err := bufio.NewReader(terminal).ReadString('\n'); !strings.HasPrefix(line, "?]0;title?") {
		t.Errorf("root's terminal got %q, %v; want the output without control characters", line, err)
	}
}

func TestUpdate_OthersCannotInfluencePaths(t *testing.T) {
	s := newSite(t)
	s.sbatch("--hold", "--job-name=run", "--stage-out=model:"+s.dir+"/%x/", s.script("true"))
	for _, name := range []string{coordinator, operator} {
		for _, field := range []string{"JobName", "WorkDir", "StdIn", "StdOut", "StdErr"} {
			s.want(name, "scontrol update job 1 Comment=refused "+field+"=/tmp", "only the owner and administrators may change "+field)
		}
		s.want(name, "scontrol update JobName=run TimeLimit=5 && squeue -ho '%j %l %k'", "run 5:00 (null)")
	}
	s.want(coordinator, "sacctmgr -i add account ../../tmp parent=team", "not a valid name")
	for _, name := range []string{owner, administrator} {
		s.want(name, "scontrol update job 1 JobName=by-"+name+"; squeue -ho %j", "by-"+name)
	}
}

func TestEnvironment_IsKeptForLimitedTime(t *testing.T) {
	s := newSite(t)
	s.Cluster = s.WithEnv("HF_TOKEN=secret")
	s.awaitEnd(s.sbatch(s.script("true")))
	s.want("root", "sacct -j 1 --env-vars", "HF_TOKEN=secret")
	s.want(administrator, "sacct -j 1 --env-vars", "only the owner of a job and root")
	s.want(owner, "muster rerun 1 -- --hold", "Submitted batch job 2")

	s.configure("[access]\nkeep_environments = 0\n")
	s.want(owner, "sacct -j 1 --env-vars", "NONE")
	s.want(owner, "sacct -j 2 --env-vars", "HF_TOKEN=secret")
	s.want(owner, "muster rerun 1", "add the option --get-user-env")
	s.want(owner, "muster rerun 1 -- --hold --get-user-env", "Submitted batch job 3")
}

func TestBlob_GoesToNodeWhileItHasTheJob(t *testing.T) {
	s := newSite(t)
	script := s.script("echo >started; sleep infinity\n#" + strings.Repeat("too large to be sent with the launch ", 1<<14))
	text, err := os.ReadFile(script)
	s.check(err)
	hash := sha256.Sum256(text)
	node := s.peer(s.certs("noded/n1"), "root")
	isServed := func() bool {
		stream, err := node.client.Blob(t.Context(), &pb.BlobRequest{Hash: hash[:16]})
		s.check(err)
		_, err = stream.Recv()
		return err == nil
	}
	id := s.sbatch(script)
	s.awaitFile("started")
	during := isServed()
	s.shell(owner, "scancel 1")
	s.awaitEnd(id)
	if after := isServed(); !during || after {
		t.Errorf("the node got the script during the job: %t, after it: %t", during, after)
	}
}

func TestServiceKey_FollowsTheRulesOfTokens(t *testing.T) {
	s := newSite(t)
	s.service("create", "web", "--share-users="+otherUser, s.script("sleep infinity"))
	var shown v1.Service
	s.check(json.Unmarshal([]byte(s.service("show", "web", "--json")), &shown))
	opens := func(key string) bool { return s.get(shown.URL+"/.muster/endpoints", key).StatusCode == http.StatusOK }
	brief, key, guest := s.service("key", "create", "--lifetime=2s", "web"), s.service("key", "create", "web"), s.Token(t, otherUser)
	s.await("the key and the guest are admitted", func() bool { return opens(key) && opens(guest) })
	s.await("the brief key has expired", func() bool { return !opens(brief) })
	if shown := s.service("show", "web"); strings.Count(shown, "use renews it") != 1 || strings.Count(shown, "EXPIRED") != 1 {
		t.Errorf("want a key that use renews and an expired one:\n%s", shown)
	}
	s.want(otherUser, "muster service key create web", "no service")
	s.want(operator, "muster audit", "service key")

	s.want("root", "muster certs revoke --role=user "+owner, "Service "+owner+"/web")
	s.await("the key and the guest are refused", func() bool { return !opens(key) && !opens(guest) })
	key = s.service("key", "create", "web")
	s.await("a new key is admitted", func() bool { return opens(key) })

	s.configure("[access]\nmax_token_lifespan = '1h'\n")
	s.want(owner, "muster service key create --lifetime=2h web", "exceeds the maximum of 3600")
	if shown := s.service("show", "web"); strings.Contains(shown, "use renews it") {
		t.Errorf("a key is renewed in spite of max_token_lifespan:\n%s", shown)
	}
	s.configure("[access]\nuser_tokens = false\n")
	s.want(owner, "muster service key create web", "user_tokens is false")
}

func TestSharing_EndsWithTheNodeThatItCameThrough(t *testing.T) {
	s := newSite(t)
	s.service("create", "web", s.script("sleep infinity"))
	s.shell(owner, "srun -w n2 muster service update web --share-users="+otherUser)
	s.service("update", "web", "--share-accounts=team")
	s.want("root", "muster certs revoke n2", "Service "+owner+"/web")
	s.want(owner, "muster service show web", "no longer shared")
}

func TestServiceUpdate_DoesNotVouchForWhatItKeeps(t *testing.T) {
	s := newSite(t)
	script := s.script("sleep infinity")
	s.shell(owner, "srun -w n2 muster service create web --replicas=0 "+script)
	s.service("update", "web", "--time=5")
	s.want("root", "muster certs revoke n2", "Service "+owner+"/web")
	s.want(owner, "muster service update web --time=6", "--reset")
	s.service("update", "web", "--reset", script)
}

func TestServiceShow_HidesOptionsAndErrorsFromOthers(t *testing.T) {
	s := newSite(t)
	script := s.script(`printf 'Traceback (most recent call last):\n  File "a.py", line 1, in f\nValueError: hunter2\n'; exit 1`)
	s.service("create", "web", "--share-users="+otherUser, "--export=ALL,KEY=hunter2", script, "hunter2")
	s.await("a replica has failed", func() bool { return strings.Contains(s.service("show", "web"), "revision 1: Job") })
	s.want(owner, "muster service show web", "KEY=hunter2")
	for _, user := range []string{otherUser, operator} {
		s.want(user, "muster service show web --json --user="+owner+" | awk '/hunter2/ {n++} END {print (NR > 1), n+0, \"leaks\"}'", "1 0 leaks")
	}
}

func TestStageOut_PlantedLinkIsRefusedAtSubmission(t *testing.T) {
	s := newSite(t)
	s.shell(otherUser, "mkdir loot; ln -s loot results")
	s.want(owner, "sbatch --stage-out=logs:results/%j "+s.script("true"), "name its target instead")
}

func TestExposedPort_IsOpenOnlyToItsOwner(t *testing.T) {
	s := newSite(t)
	if _, err := new(nftables.Conn).ListTables(); err != nil {
		t.Skip("needs permission to use nftables")
	}
	id := s.sbatch("--expose", s.script("echo $MUSTER_PORT >port; sleep infinity"))
	port := s.awaitFile("port")
	listener, err := net.Listen("tcp", ":"+port) // it outlasts the job
	s.check(err)
	defer listener.Close()
	connect := "bash -c ': </dev/tcp/127.0.0.1/" + port + " && echo connected'"
	wantPrivate := func() {
		t.Helper()
		s.want(otherUser, connect, "Connection refused")
		s.want(owner, connect, "connected")
	}
	wantPrivate()
	s.Kill("noded/n1")
	wantPrivate()
	s.Start("noded/n1")
	s.want(owner, "srun --jobid=1 --overlap "+connect, "connected")
	s.want(otherUser, "srun -w n1 --mem=100 "+connect, "Connection refused")

	s.shell(owner, "scancel 1")
	s.awaitEnd(id)
	s.await("the port is an ordinary one again", func() bool { return s.shell(otherUser, connect) == "connected" })
}

func TestDevelopmentCluster_LeavesDefaultSocketAlone(t *testing.T) {
	c := cluster.Up(t, "--controllers=1", "--nodes=1") // not in parallel, or another cluster could take the socket first
	if target, _ := os.Readlink(api.DefaultSocket); target == c.Socket() {
		t.Errorf("%s leads to the cluster", api.DefaultSocket)
	}
}
