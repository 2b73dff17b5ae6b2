//go:build record

package jobdiff

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"muster/test/framework/poll"
)

var (
	seed      = flag.Uint64("seed", 1, "the seed of the cases to record")
	caseCount = flag.Int("cases", 0, "how many generated cases to record for each site")
)

// TestRecord adds a real Slurm's answers to the recordings.
func TestRecord(t *testing.T) {
	prefix := os.Getenv("MUSTER_SLURM")
	if prefix == "" || os.Getuid() != 0 {
		t.Fatal("run as root, and set MUSTER_SLURM to the directory that contains Slurm's bin and sbin")
	}
	for _, s := range sites {
		t.Run(s.name, func(t *testing.T) {
			recorded := readRecording(t, s.recordingPath())
			missing := slices.DeleteFunc(append(s.examples(t), s.generate(*seed, *caseCount)...), func(c jobCase) bool { return recorded[c] != nil })
			if len(missing) == 0 {
				return
			}
			answers := startSlurm(t, prefix, s).runAll(t, missing)
			maps.Copy(recorded, answers)
			if err := recorded.write(s.recordingPath()); err != nil {
				t.Fatal(err)
			}
			t.Logf("added %d answers to %s", len(answers), s.recordingPath())
		})
	}
}

func (r recording) write(path string) error {
	var compressed bytes.Buffer
	lines, err := gzip.NewWriterLevel(&compressed, gzip.BestCompression)
	if err != nil {
		return err
	}
	encoder := json.NewEncoder(lines)
	encoder.SetEscapeHTML(false)
	for _, c := range r.cases() {
		if err := encoder.Encode([]any{c, r[c]}); err != nil {
			return err
		}
	}
	if err := errors.Join(lines.Close(), os.MkdirAll(filepath.Dir(path), 0o755)); err != nil {
		return err
	}
	return os.WriteFile(path, compressed.Bytes(), 0o644)
}

// slurmScript starts the daemons in the directory of slurm.conf. Its arguments have the form NODE:GPUS.
// It runs in new namespaces, so that the ports are free and unreachable, and all processes end with it.
const slurmScript = `
set -e
ip link set lo up
ip address add 192.0.2.1/32 dev lo # getaddrinfo needs an address other than 127.0.0.1
hostname localhost
cat >>slurm.conf <<END
AuthInfo=socket=$PWD/munge
StateSaveLocation=$PWD/state
SlurmdSpoolDir=$PWD/spool/%n
SlurmctldPidFile=$PWD/slurmctld.pid
SlurmdPidFile=$PWD/%n.pid
SlurmdParameters=config_overrides
END
# Slurm does not detect v1 on a host that mounts both versions.
[ ! -d /sys/fs/cgroup/memory ] || echo CgroupPlugin=cgroup/v1 >>cgroup.conf
(umask 077 && head -c 128 /dev/urandom >munge.key)
munged --force --num-threads=4 --key-file="$PWD/munge.key" --socket="$PWD/munge" --pid-file="$PWD/munge.pid" \
	--seed-file="$PWD/munge.seed" --log-file="$PWD/munge.log"
mkdir state
slurmctld -D &
for node; do
	name=${node%:*}
	mkdir -p spool/$name dev/$name
	for i in $(seq 0 $((${node#*:} - 1))); do mknod -m 666 dev/$name/gpu$i c 4000 $i; done # no driver has this number
	slurmd -D -N $name &
done
: >started
wait
`

func startSlurm(t *testing.T, prefix string, at site) *system {
	t.Helper()
	dir, err := os.MkdirTemp("", "jobdiff-") // t.TempDir can be too long for the daemons' sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("Slurm's files and log are kept in %s", dir)
		} else {
			os.RemoveAll(dir)
		}
	})
	s := &system{bin: filepath.Join(prefix, "bin"), env: []string{"SLURM_CONF=" + at.writeConf(t, dir)}, devices: filepath.Join(dir, "dev")}
	s.countGPUs = func(jobID string) (int, error) { return countGRES(s, jobID) }

	cmd := exec.Command("unshare", "--mount", "--uts", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", slurmScript, "sh")
	for _, l := range lanes {
		for _, h := range at.hosts(l) {
			cmd.Args = append(cmd.Args, fmt.Sprintf("%s:%d", h.name, h.gpus))
		}
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
	cmd.Env = append([]string{"PATH=" + prefix + "/sbin:" + os.Getenv("PATH") + ":/usr/sbin"}, s.env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if err := poll.Succeeds(poll.Timeout, func() error { return removeCgroups(at) }); err != nil {
			t.Error(err)
		}
	})
	s.enter = []string{"nsenter", fmt.Sprint("--target=", cmd.Process.Pid), "--net", "--uts", "--"}
	poll.Until(t, "Slurm's nodes are idle", func() bool {
		if _, err := os.Stat(filepath.Join(dir, "started")); err != nil {
			return false
		}
		states, err := s.call("sinfo --noheader --format=%T")
		return err == nil && states == "idle"
	})
	s.occupy(t, at)
	return s
}

var jobGRES = regexp.MustCompile(`JOB_GRES=gpu\S*:(\d+)`)

// countGRES returns a job's GPUs, which are not among its TRES without slurmdbd.
func countGRES(s *system, jobID string) (int, error) {
	details, err := s.call("scontrol --details show job " + jobID)
	if m := jobGRES.FindStringSubmatch(details); m != nil {
		return number(m[1]), nil
	}
	return 0, err
}

// removeCgroups removes what the site's slurmd daemons leave in the v1 hierarchies.
func removeCgroups(at site) error {
	var dirs []string
	for _, l := range lanes {
		roots, err := filepath.Glob(fmt.Sprintf("/sys/fs/cgroup/*/slurm_%s-%sn*", at.name, l.name))
		if err != nil {
			return err
		}
		for _, root := range roots {
			err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
				if err == nil && entry.IsDir() {
					dirs = append(dirs, path)
				}
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	slices.SortFunc(dirs, func(a, b string) int { return strings.Compare(b, a) }) // children first
	for _, dir := range dirs {
		if err := os.Remove(dir); err != nil {
			return err
		}
	}
	return nil
}
