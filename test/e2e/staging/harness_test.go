//go:build full

package staging

import (
	"cmp"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

const secretKey = "secret-key-of-the-test"

// store is an S3 server behind a proxy that counts the bytes of objects that are read.
type store struct {
	quirks
	t         testing.TB
	bin, dir  string
	firstPort int
	server    *exec.Cmd
	proxy     *httptest.Server
	readBytes atomic.Int64
	env       []string // for a user of the server, who has it as the rclone remote "store"
}

func newStore(t testing.TB, buckets ...string) *store {
	t.Helper()
	home, _ := os.UserHomeDir()
	bin := filepath.Join(cmp.Or(os.Getenv("MUSTER_S3"), filepath.Join(cmp.Or(os.Getenv("XDG_CACHE_HOME"), home+"/.cache"), "muster", "s3")), "bin")
	if _, err := os.Stat(filepath.Join(bin, "weed")); err != nil {
		t.Skip("needs seaweedfs and rclone; make test-full installs them")
	}
	s := &store{t: t, bin: bin, dir: t.TempDir(), firstPort: ports.Reserve(t)}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address()})
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.Request.Method == http.MethodGet && strings.Count(r.Request.URL.Path, "/") > 1 && r.StatusCode/100 == 2 {
			s.readBytes.Add(r.ContentLength)
		}
		s.changeResponse(r)
		return nil
	}
	s.proxy = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		s.changeRequest(req)
		proxy.ServeHTTP(w, req)
	}))
	t.Cleanup(s.proxy.Close)
	config := filepath.Join(s.dir, "rclone.conf")
	writeFile(t, config, "[store]\ntype = s3\nprovider = Other\nenv_auth = true\nendpoint = "+s.proxy.URL+"\n[short]\ntype = alias\nremote = store:data\n[disk]\ntype = local\n")
	s.env = []string{
		"PATH=" + cluster.BinDir(t) + ":" + bin + ":/usr/bin:/bin", "RCLONE_CONFIG=" + config, "AWS_ENDPOINT_URL=" + s.proxy.URL,
		"AWS_ACCESS_KEY_ID=test-access-key", "AWS_SECRET_ACCESS_KEY=" + secretKey, "AWS_EC2_METADATA_DISABLED=true",
	}
	s.start()
	t.Cleanup(s.kill)
	for _, bucket := range buckets {
		s.rclone("mkdir", "store:"+bucket)
	}
	return s
}

func (s *store) address() string { return fmt.Sprint("127.0.0.1:", s.firstPort) }

// start starts the server and waits until it accepts objects.
func (s *store) start() {
	s.t.Helper()
	args := []string{"server", "-dir=" + s.dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3", "-s3.port.iceberg=0", "-master.volumeSizeLimitMB=256", "-volume.max=100"}
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, s.firstPort+2*i), fmt.Sprintf("-%s.port.grpc=%d", part, s.firstPort+2*i+1))
	}
	s.server = exec.Command(filepath.Join(s.bin, "weed"), args...)
	s.server.Dir = s.dir
	s.server.Env = s.env
	s.server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := s.server.Start(); err != nil {
		s.t.Fatal(err)
	}
	poll.UntilWithin(s.t, 2*time.Minute, "the S3 server listens", func() bool {
		response, err := http.Get("http://" + s.address())
		return err == nil && response.Body.Close() == nil
	})
	s.rclone("touch", "store:ready/probe")
}

func (s *store) kill() {
	s.server.Process.Kill()
	s.server.Wait()
}

func (s *store) rclone(args ...string) string {
	s.t.Helper()
	cmd := exec.Command(filepath.Join(s.bin, "rclone"), args...)
	cmd.Env = s.env
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("rclone %s: %v: %s", args, err, &stderr)
	}
	return string(out)
}

func (s *store) put(object, data string) {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "object")
	writeFile(s.t, file, data)
	s.rclone("copyto", "--ignore-times", file, "store:"+object)
}

// site is a cluster without a [scratch] table, and a user of a store.
type site struct {
	*cluster.Cluster
	t     testing.TB
	store *store
	dir   string
}

func newSite(t testing.TB, buckets ...string) *site {
	s := newStore(t, buckets...)
	c := cluster.Up(t, "--controllers=1", "--nodes=2", "--cpus=2", "--mem=4000")
	return &site{Cluster: c.WithEnv(s.env...), t: t, store: s, dir: t.TempDir()}
}

func (s *site) submit(args ...string) (id string) {
	s.t.Helper()
	return strings.TrimSpace(s.MustRun(s.dir, "sbatch", append([]string{"--parsable"}, args...)...))
}

// await waits for a job's end, and returns its state and its system comment.
func (s *site) await(id string) (state, comment string) {
	s.t.Helper()
	poll.UntilWithin(s.t, 5*time.Minute, "job "+id+" ends", func() bool { return !strings.Contains(s.MustRun(s.dir, "squeue", "-ho", "<%i>"), "<"+id+">") })
	state, comment, _ = strings.Cut(strings.TrimSpace(s.MustRun(s.dir, "sacct", "-nXP", "-j", id, "-o", "State,SystemComment")), "|")
	return state, comment
}

// complete waits for a job to succeed, and returns its output.
func (s *site) complete(id string) string {
	s.t.Helper()
	if state, comment := s.await(id); state != "COMPLETED" {
		s.t.Fatalf("job %s is %s: %s\n%s", id, state, comment, s.output(id))
	}
	return s.output(id)
}

func (s *site) output(id string) string {
	data, _ := os.ReadFile(filepath.Join(s.dir, "slurm-"+id+".out")) // missing until the job starts
	return string(data)
}

func writeFile(t testing.TB, name, data string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(data), 0o755); err != nil {
		t.Fatal(err)
	}
}

func randomData(size int) string {
	data := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(data)
	return string(data)
}
