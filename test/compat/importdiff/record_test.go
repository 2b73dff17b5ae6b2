//go:build record

package importdiff

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// recordScript starts slurmctld and prints its configuration. It runs in new namespaces, so that
// the default ports and paths are free, and slurmctld ends with it.
const recordScript = `
set -e
ip link set lo up
ip address add 192.0.2.1/32 dev lo # getaddrinfo needs an address other than 127.0.0.1
hostname ctl
mount --bind hosts /etc/hosts
mount -t tmpfs none /var/spool
mount -t tmpfs none /run
slurmctld -D >log 2>&1 &
until grep -q 'Running as primary' log; do
	kill -0 $! || { cat log >&2; exit 1; }
	sleep 0.05
done
scontrol show config
echo ---
scontrol --all --future --oneliner show node
echo ---
scontrol --all --oneliner show partition
`

// TestRecord records the output of a real slurmctld for every generated site.
func TestRecord(t *testing.T) {
	prefix := os.Getenv("MUSTER_SLURM")
	if prefix == "" {
		t.Fatal("set MUSTER_SLURM to the directory that contains Slurm's bin and sbin")
	}
	outputs := make([]output, siteCount)
	for seed := range outputs {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { outputs[seed] = recordSite(t, prefix, generateSite(seed)) })
	}
	if t.Failed() {
		return
	}
	var compressed bytes.Buffer
	writer, err := gzip.NewWriterLevel(&compressed, gzip.BestCompression)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.NewEncoder(writer).Encode(outputs); err != nil {
		t.Fatal(err)
	}
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(recordingFile, compressed.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

func recordSite(t *testing.T, prefix string, s site) output {
	path := s.write(t)
	dir := filepath.Dir(path)
	hosts := "127.0.0.1 localhost ctl " + strings.Join(s.hosts, " ") + "\n"
	if err := os.WriteFile(filepath.Join(dir, "hosts"), []byte(hosts), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("unshare", "--mount", "--uts", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", recordScript)
	cmd.Dir = dir
	cmd.Env = []string{"SLURM_CONF=" + path, "PATH=" + prefix + "/bin:" + prefix + "/sbin:" + os.Getenv("PATH")}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s\n%s", err, &stderr, s.files)
	}
	// The recording must not depend on the paths of the recording host.
	parts := strings.Split(strings.NewReplacer(dir, "/etc/slurm", prefix, "/usr").Replace(string(stdout)), "---\n")
	config, _, _ := strings.Cut(parts[0], "\n\n") // cgroup.conf follows
	return output{Digest: s.digest(), Config: config, Nodes: parts[1], Partitions: parts[2]}
}
