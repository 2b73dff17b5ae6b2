//go:build full

package container

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/api/pages"
	"muster/test/framework/checkout"
	"muster/test/framework/ociimage"
	"muster/test/framework/poll"
)

// submititPrefix is the conda environment that test/packages.sh creates.
const submititPrefix = "/var/cache/muster-tests/submitit"

// unlistedUser is a UID without an entry in the image's /etc/passwd.
const unlistedUser = "2345"

func TestImage(t *testing.T) {
	image := ociimage.Build(t)
	for _, test := range []struct {
		name string
		run  func(*testing.T, *engine)
	}{
		{"HasLicensesAndNoKeys", hasLicensesAndNoKeys},
		{"RunsCommand", runsCommand},
		{"GivesShell", givesShell},
		{"StopsShellAndCommand", stopsShellAndCommand},
		{"ServesSeveralUsers", servesSeveralUsers},
		{"KeepsJobsAcrossRestarts", keepsJobsAcrossRestarts},
		{"FitsLimits", fitsLimits},
		{"TakesClusterFile", takesClusterFile},
		{"RunsDevUpAsRoot", runsDevUpAsRoot},
		{"RunsOnReadOnlyRoot", runsOnReadOnlyRoot},
		{"ReportsEachWarningOnce", reportsEachWarningOnce},
		{"RunsSubmitit", runsSubmitit},
		{"FollowsGuide", followsGuide},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, newEngine(t, image)) })
	}
}

// forEachUser runs a test as root, as a user of the image, and as an unlisted one.
func forEachUser(t *testing.T, image string, test func(t *testing.T, e *engine, user string)) {
	for _, user := range []string{"root", "muster", unlistedUser} {
		t.Run(user, func(t *testing.T) { test(t, newEngine(t, image), user) })
	}
}

func hasLicensesAndNoKeys(_ *testing.T, e *engine) {
	e.expect(`docker run --rm --entrypoint bash $IMAGE -ec 'cd /usr/local/share/doc/muster; ls *LICENSE*
		find /etc/ssh /etc/muster /var/lib/muster /var/tmp /run/muster -name "*key*" 2>/dev/null || true'`, "LICENSE\nTHIRD_PARTY_LICENSES")
	e.expect(`docker inspect -f '{{index .Labels "org.opencontainers.image.licenses"}}' $IMAGE`, "Apache-2.0")
}

func runsCommand(t *testing.T, e *engine) {
	forEachUser(t, e.image, func(t *testing.T, e *engine, user string) {
		stdout, stderr, status := e.try(`echo input | docker run --rm -i --user ` + user + ` $IMAGE bash -ec '
			cat
			srun -N2 --gpus-per-node=2 printenv SLURMD_NODENAME CUDA_VISIBLE_DEVICES | sort
			sbatch -Q --wait -o out --wrap "srun echo batch"; cat out
			squeue -h -u ` + user + ` -t all -o %u -j 2
			scontrol update nodename=n4 state=drain reason=test
			exit 7'`)
		if want := "input\n0,1\n0,1\nn1\nn2\nbatch\n" + user + "\n"; stdout != want || status != 7 {
			t.Errorf("got status %d and output %q, want 7 and %q\n%s", status, stdout, want, stderr)
		}
	})
	if _, stderr, status := e.try(`docker run --rm $IMAGE no-such-program`); status != 127 || !strings.Contains(stderr, "no-such-program") {
		t.Errorf("a missing program gives status %d, want 127 and its name: %s", status, stderr)
	}
}

// guideBlocks returns the commands of the guide that begin with docker, for the image and container of e.
func guideBlocks(t *testing.T, e *engine) (blocks []string) {
	page, err := os.ReadFile(filepath.Join(checkout.Root(t), "docs/admin/quick-start.md"))
	if err != nil {
		t.Fatal(err)
	}
	own := strings.NewReplacer("muster:latest", e.image, " slurm", " "+e.name, "127.0.0.1:8080:", "127.0.0.1::")
	for _, match := range regexp.MustCompile("(?s)```sh\n(docker .*?)```").FindAllStringSubmatch(string(page), -1) {
		blocks = append(blocks, own.Replace(match[1]))
	}
	if len(blocks) < 2 {
		t.Fatalf("the guide has %d blocks of docker commands", len(blocks))
	}
	return blocks
}

func followsGuide(t *testing.T, e *engine) {
	e.writeFile("test.sh", "#!/bin/sh\nsbatch --wait -o result --wrap 'echo passed'\n")
	for _, block := range guideBlocks(t, e)[1:] { // givesShell runs the first
		e.run(block)
	}
	e.expect("cat result", "passed")
}

func givesShell(t *testing.T, e *engine) {
	forEachUser(t, e.image, func(t *testing.T, e *engine, user string) {
		term := e.startTerminal(strings.Replace(guideBlocks(t, e)[0], "run", "run --name $NAME --user "+user, 1))
		link := term.await(`http://127.0.0.1:8080/login#ticket=\w+\r`)
		rest := term.await(`(?s)^.*[#$] $`)
		if strings.Contains(rest, "--add-host") != (user != "root") {
			t.Errorf("the greeting must name --add-host only without root: %q", rest)
		}
		signIn(t, e, link, user)

		term.send("srun -N2 -G2 sh -c 'echo on $SLURMD_NODENAME'\n")
		term.await(`on n2`)
		term.await(`[#$] $`)
		term.send("sh -c 'echo $((6*7)); exec sleep 600'\n")
		term.await(`42`)
		term.send("\x03") // must end only the foreground command
		term.await(`[#$] $`)
		term.send("muster dev kill ctld/1 && echo killed $?\n")
		term.await(`killed 0`)
		var next string
		poll.UntilWithin(t, time.Minute, "a new link", func() bool {
			next, _, _ = e.try(`docker exec $NAME muster web`)
			return next != ""
		})
		signIn(t, e, next, user)
		term.send("exit 5\n")
		if status := term.exitStatus(); status != 5 {
			t.Errorf("exit status %d, want 5", status)
		}
	})
}

// signIn redeems a link through the published port as a browser does, and checks what is closed without one.
func signIn(t *testing.T, e *engine, link, user string) {
	t.Helper()
	ticket, ok := strings.CutPrefix(strings.TrimSpace(link), "http://127.0.0.1:8080/login#ticket=")
	if !ok {
		t.Fatalf("the link %q does not lead to the published port", link)
	}
	base := "http://" + e.run(`docker port $NAME 8080/tcp`)
	curl := "curl -sS --noproxy '*' -H 'Origin: " + base + "' " + base
	for path, status := range map[string]string{"/login": "200", "/api/v1/jobs": "401", "/metrics/jobs": "403", "/sd/nodes": "403"} {
		e.expect(curl+path+" -o /dev/null -w '%{http_code}'", status)
	}
	var session pages.NewSession
	reply := e.run(curl + `/api/v1/session --fail-with-body --json '{"ticket": "` + ticket + `"}'`)
	if err := json.Unmarshal([]byte(reply), &session); err != nil {
		t.Fatal(err)
	}
	reply = e.run(fmt.Sprintf("%s/api/v1/session --fail-with-body -H '%s: %s'", curl, pages.SessionHeader, session.Secret))
	if !strings.Contains(reply, strconv.Quote(user)) {
		t.Errorf("the session is not that of %s: %s", user, reply)
	}
}

// stop stops the container, which must not need the SIGKILL that follows after ten seconds.
func stop(e *engine, wantStatus string) {
	e.t.Helper()
	began := time.Now()
	e.expect(`docker stop $NAME >/dev/null; docker wait $NAME`, wantStatus)
	e.t.Logf("stopped in %.1f s", time.Since(began).Seconds())
}

func stopsShellAndCommand(_ *testing.T, e *engine) {
	term := e.startTerminal(`docker run -it --name $NAME $IMAGE`)
	term.await(`# $`)
	stop(e, "129")
	term.exitStatus()

	e.run(`docker rm $NAME; docker run -d --name $NAME $IMAGE sh -c 'touch started; exec sleep 600'
		until docker exec $NAME test -e started; do sleep 0.1; done`)
	stop(e, "143")
}

func servesSeveralUsers(t *testing.T, e *engine) {
	began := time.Now()
	// The added capabilities are those that only docker grants by default.
	e.run(`docker run -d --name $NAME --cap-add MKNOD,NET_RAW,AUDIT_WRITE $IMAGE
		docker exec $NAME muster dev wait; docker exec $NAME sbatch --wrap true`)
	t.Logf("sbatch succeeded %.1f s after docker run", time.Since(began).Seconds())

	for _, user := range []string{"alice", "bob"} {
		e.run(`docker exec $NAME useradd -m ` + user)
		e.expect(`docker exec -u `+user+` $NAME env -i /usr/local/bin/sbatch -Q --wait -N2 -G2 -o `+user+` --wrap '/usr/local/bin/srun /usr/bin/id -un'
			docker exec $NAME stat -c %U `+user+`; docker exec $NAME cat `+user, user+"\n"+user+"\n"+user)
	}
	e.expect(`docker exec $NAME srun getent hosts n4 | cut -d' ' -f1`, "127.0.0.1")
	e.expect(`docker exec $NAME ss -Hltun | awk '$5 !~ /^127\./ {print $5}'`, "*:8080")
	e.run(`docker healthcheck run $NAME`)
	if log := e.run(`docker logs $NAME 2>&1`); strings.Contains(log, "ticket") || !strings.Contains(log, "ready") {
		t.Errorf("the log must have a greeting without a sign-in link: %s", log)
	}

	e.run(`docker exec $NAME sbatch --wait --wrap '(sleep 0.1 &); (setsid sleep 0.2 &); sleep 0.5'
		docker exec $NAME sh -c '(sleep 0.1 &); sleep 0.2'`)
	poll.Until(t, "the end of all zombies", func() bool { return !strings.Contains(e.run(`docker exec $NAME ps -eo stat=`), "Z") })
	stop(e, "0")
}

func keepsJobsAcrossRestarts(t *testing.T, e *engine) {
	forEachUser(t, e.image, func(t *testing.T, e *engine, user string) {
		e.run(`docker run -d --name $NAME --user ` + user + ` $IMAGE; docker exec $NAME muster dev wait
			docker exec $NAME sbatch --open-mode=append -o out --wrap 'echo started; sleep 600'`)
		awaitStarts := func(n int) {
			poll.UntilWithin(t, time.Minute, "the start of the job", func() bool {
				out, _, _ := e.try(`docker exec $NAME grep -c ^started out`)
				return out == fmt.Sprintln(n)
			})
		}
		awaitStarts(1)
		for i, end := range []string{"stop", "kill"} {
			e.run(`docker ` + end + ` $NAME; docker wait $NAME; docker start $NAME`)
			e.expect(`docker exec $NAME sh -c 'muster dev wait && srun -Q -N4 echo up'`, "up\nup\nup\nup")
			awaitStarts(i + 2)
		}
		if user == "root" {
			e.expect(`docker exec $NAME grep -cw n1 /etc/hosts`, "1")
		}
	})
}

func fitsLimits(t *testing.T, e *engine) {
	out := e.run(`docker run --rm --cpus 1 --memory 2g $IMAGE sh -c 'srun -N4 true && sinfo -h -o "%D %c %m"'`)
	var nodes, cpus, memoryMB int
	if _, err := fmt.Sscan(out, &nodes, &cpus, &memoryMB); err != nil || nodes != 4 || cpus != 1 || memoryMB != 512 {
		t.Errorf("nodes, CPUs and memory are %q, want 4 nodes that share one CPU and 2048 MB", out)
	}
}

func takesClusterFile(_ *testing.T, e *engine) {
	e.writeFile("cluster.toml", `
[[node]]
names = "gpu[1-2]"
cores = 2
memory = "1G"
gres = ["gpu:h100:2"]

[[partition]]
name = "train"
nodes = "ALL"
default = true

[web]
url = "https://muster.example.org"
`)
	e.expect(`docker run --rm -v "$PWD:/work" $IMAGE --conf cluster.toml --web :9000 sh -c 'sinfo -h -o "%R %N"
		srun -G h100:2 getent hosts gpu2 | cut -d" " -f1; env -u MUSTER_URL muster web | cut -d# -f1'`,
		"train gpu[1-2]\n127.0.0.1\nhttp://127.0.0.1:9000/login")
	e.expect(`docker run --rm $IMAGE --nodes 1 --gres '' sinfo -h -o '%N %G'`, "n1 (null)")
}

// CI systems replace the entry point of the container in which a job runs.
func runsDevUpAsRoot(_ *testing.T, e *engine) {
	e.expect(`docker run --rm --entrypoint bash $IMAGE -ec 'muster dev up --dir /tmp/c --default-socket >&2
		sbatch -Q --wait -N2 -o out --wrap "srun echo step"; cat out; muster dev down --dir /tmp/c'`, "step\nstep")
	e.expect(`docker run -d --name $NAME --entrypoint tail $IMAGE -f /dev/null >&2; docker exec $NAME muster dev up --edit-hosts >&2
		docker exec $NAME srun getent hosts n4 | cut -d' ' -f1`, "127.0.0.1")
}

func runsOnReadOnlyRoot(t *testing.T, e *engine) {
	// Unlike podman, docker adds no tmpfs by itself, and mounts one noexec by default.
	const run = `docker run --rm --read-only --read-only-tmpfs=false `
	const remedy = "--tmpfs /var/tmp/muster:exec"
	for _, option := range []string{"", "--tmpfs /var/tmp:noexec"} {
		if _, stderr, status := e.try(run + option + ` $IMAGE true`); status == 0 || !strings.Contains(stderr, remedy) {
			t.Errorf("with the option %q, got status %d, want a failure that names %s: %s", option, status, remedy, stderr)
		}
	}
	forEachUser(t, e.image, func(_ *testing.T, e *engine, user string) {
		e.expect(run+remedy+` --user `+user+` -v "$PWD:/work" $IMAGE sh -c 'sbatch -Q --wait -N2 -o out --wrap "srun echo step"; cat out'`, "step\nstep")
	})
}

func reportsEachWarningOnce(t *testing.T, e *engine) {
	out := e.run(`docker run --rm $IMAGE muster doctor`)
	if !strings.Contains(out, "[cgroups] n[1-4]: ") || regexp.MustCompile(`WARNING \[\w+\] [cn]\d:`).MatchString(out) {
		t.Errorf("want warnings that list all hosts that they apply to:\n%s", out)
	}
}

const submititProgram = `
import operator, submitit

def rank():
    return submitit.JobEnvironment().global_rank

executor = submitit.AutoExecutor(folder="logs", cluster="slurm")
executor.update_parameters(timeout_min=5, slurm_partition="main", gpus_per_node=1)
print([job.result() for job in executor.map_array(operator.mul, [2, 3], [5, 7])])
executor.update_parameters(nodes=2)
print(executor.submit(rank).results())
`

func runsSubmitit(t *testing.T, e *engine) {
	if _, err := os.Stat(submititPrefix + "/bin/python"); err != nil {
		t.Skipf("submitit is not installed; run test/packages.sh: %v", err)
	}
	forEachUser(t, e.image, func(_ *testing.T, e *engine, user string) {
		e.writeFile("sweep.py", submititProgram)
		e.expect(fmt.Sprintf(`docker run --rm --user %s -v "$PWD:/work" -v %s:%[2]s:ro $IMAGE %[2]s/bin/python sweep.py`, user, submititPrefix),
			"[10, 21]\n[0, 1]")
	})
}
