//go:build full

package staging

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
)

// withEachRclone runs a test with conda-forge's rclone and with Debian's, which is years older.
func withEachRclone(t *testing.T, test func(t *testing.T, s *site)) {
	t.Parallel()
	for _, origin := range []string{"conda-forge", "Debian"} {
		t.Run(origin, func(t *testing.T) {
			t.Parallel()
			if _, err := os.Stat("/usr/bin/rclone"); err != nil && origin == "Debian" {
				t.Skip("needs Debian's rclone; make test-full installs it")
			}
			s := newSite(t, "data")
			if origin == "Debian" {
				s.Cluster = s.WithEnv(strings.Replace(s.store.env[0], s.store.bin+":", "", 1))
			}
			s.Cluster = s.WithEnv("AWS_CA_BUNDLE=/etc/ssl/certs/ca-certificates.crt")
			test(t, s)
		})
	}
}

// save runs a script in the directory r, and stages that out.
func (s *site) save(destination, script string) (id string) {
	return s.submit("--stage-out=r:"+destination, "--wrap", "set -e; mkdir $MUSTER_SCRATCH/r; cd $MUSTER_SCRATCH/r; "+script)
}

// wantTree stages in a prefix, and compares its entries, each with its type, its mode and the target of a link.
func (s *site) wantTree(option string, want ...string) {
	s.t.Helper()
	got := s.complete(s.submit("--no-requeue", option, "--wrap", `cd $MUSTER_SCRATCH/*; find . -mindepth 1 -printf '%P %.4M%l\n' | LC_ALL=C sort`))
	if want := strings.Join(want, "\n") + "\n"; got != want {
		s.t.Errorf("%s has given\n%swant\n%s", option, got, want)
	}
}

func TestResultsSurviveTheRoundTrip(t *testing.T) {
	withEachRclone(t, func(t *testing.T, s *site) {
		for _, prefix := range []string{"s3://data/one", "store:data/two"} {
			s.complete(s.save(prefix, "mkdir -p a/empty best; echo 1 >best/w; echo 1 >a/last; echo 1 >run; ln -s run first; ln -s /etc abs"))
			s.complete(s.save(prefix, "mkdir a; echo 2 >a/v2; ln -s v2 a/last; echo 2 >first; ln -s a best; echo 1 >run; chmod +x run"))
			listing := s.store.rclone("lsf", "-R", "--files-only", "store:data/"+filepath.Base(prefix))
			if strings.Contains(listing, "a/last\n") || strings.Contains(listing, "first.rclonelink") {
				t.Errorf("the bucket holds both forms of a name:\n%s", listing)
			}
			aside := strings.TrimSpace(s.store.rclone("lsf", "--dirs-only", "--dir-slash=false", "--include=best.before-*/**", "store:data/"+filepath.Base(prefix)))
			s.wantTree("--stage-in="+prefix, "a drwx", "a/empty drwx", "a/last lrwxv2", "a/v2 -rw-", "abs.rclonelink -rw-",
				"best lrwxa", aside+" drwx", aside+"/w -rw-", "first -rw-", "run -rwx")
		}

		// What a job has staged in can be staged out again, also by several nodes.
		s.store.put("data/old/link.rclonelink", "/etc")
		s.store.put("data/old/last", "file")
		s.store.put("data/old/last.rclonelink", "v2")
		s.complete(s.submit("-N2", "--stage-in=s3://data/old", "--stage-out=old:s3://data/new", "--wrap",
			`srun sh -c 'cd $MUSTER_SCRATCH/old; mkdir empty; echo 1 >run; chmod +x run'`))
		s.wantTree("--stage-in-cached=s3://data/new", "empty dr-x", "last lrwxv2", "link.rclonelink -r--", "run -r-x")

		disk := "disk:" + t.TempDir() + "/results"
		s.complete(s.save(disk, "mkdir empty; echo 1 >last; ln -s last first; echo 1 >kept; ln -s kept over"))
		s.complete(s.save(disk, "echo 2 >first; ln -s first last; echo 3 >over"))
		if got := s.store.rclone("lsf", "--links", disk); got != "empty/\nfirst\nkept\nlast.rclonelink\nover\n" || s.store.rclone("cat", disk+"/kept") != "1\n" {
			t.Errorf("a remote with real links holds %q", got)
		}

		s.complete(s.save("s3://data/odd", `mkdir 'a [b]' 'a [b]/é*'; echo >'a [b]/#c'; echo >"$(printf 'x\ty')"; chmod +x x* a*/#c`))
		s.wantTree("--stage-in=s3://data/odd", "a [b] drwx", "a [b]/#c -rwx", "a [b]/é* drwx", "x\ty -rwx")

		s.complete(s.submit("--stage-out=run:s3://data/file", "--wrap", "cd $MUSTER_SCRATCH; echo 'echo ran' >run; chmod +x run"))
		if got := s.complete(s.submit("--no-requeue", "--stage-in=s3://data/file/run", "--wrap", "$MUSTER_SCRATCH/run")); got != "ran\n" {
			t.Errorf("a single script has printed %q", got)
		}
	})
}

func TestBucketWhoseETagsAreNoSums(t *testing.T) {
	withEachRclone(t, func(t *testing.T, s *site) {
		s.Cluster = s.WithEnv("RCLONE_S3_UPLOAD_CUTOFF=5M", "RCLONE_S3_USE_MULTIPART_ETAG=true")
		writeFile(t, filepath.Join(s.dir, "large"), randomData(6<<20))
		s.store.hidesSums.Store(true)
		for _, isKMS := range []bool{true, false} {
			s.store.isKMS.Store(isKMS)
			prefix := fmt.Sprint("s3://data/", isKMS)
			s.complete(s.save(fmt.Sprint("short:", isKMS), "echo old >small"))
			s.complete(s.save(prefix, "echo new >small; cat $SLURM_SUBMIT_DIR/large >large"))
			for _, option := range []string{"--stage-in=" + prefix, "--stage-in-cached=" + strings.Replace(prefix, "s3://", "store:", 1)} {
				got := s.complete(s.submit("--no-requeue", option, "--wrap", "cmp large $MUSTER_SCRATCH/*/large && cat $MUSTER_SCRATCH/*/small"))
				if !strings.HasSuffix(got, "new\n") || strings.Contains(got, "warning") == isKMS {
					t.Errorf("%s: the job has printed %q", option, got)
				}
			}
		}
		s.store.isKMS.Store(true)
		id := s.submit("-N2", "--stage-out=r:s3://data/nodes", "--wrap", `srun sh -c 'cd $MUSTER_SCRATCH; mkdir r; echo same >r/same; echo $SLURMD_NODENAME >r/own'`)
		s.complete(id)
		got := s.store.rclone("cat", "store:data/nodes")
		if !strings.Contains(got, "n1") || !strings.Contains(got, "n2") || strings.Count(got, "same") != 1 {
			t.Errorf("two nodes have saved %q", got)
		}
		if s.store.choseKey.Load() {
			t.Error("a request has overridden the bucket's encryption")
		}
	})
}

func TestCorruptionIsFound(t *testing.T) {
	withEachRclone(t, func(t *testing.T, s *site) {
		s.Cluster = s.WithEnv("RCLONE_RETRIES=1", "RCLONE_LOW_LEVEL_RETRIES=1")
		s.store.put("data/set/good", "good")
		s.store.put("data/set/victim", "earlier")
		for _, source := range []string{"set", "set/victim"} {
			s.store.badDownloads.Store(1)
			if got := s.complete(s.submit("--no-requeue", "--stage-in=s3://data/"+source, "--wrap", "find $MUSTER_SCRATCH -name victim -exec cat {} +")); got != "earlier" {
				t.Errorf("after one damaged download of %s, the job has read %q", source, got)
			}
		}
		s.store.badDownloads.Store(1000)
		if state, comment := s.await(s.submit("--no-requeue", "--stage-in=s3://data/set", "--wrap=true")); state != "FAILED" || !strings.Contains(comment, "victim is corrupted") {
			t.Errorf("with a damaged object, the job is %s: %s", state, comment)
		}
		s.store.badDownloads.Store(0)

		s.store.badUploads.Store(1000)
		state, comment := s.await(s.save("s3://data/set", "echo later >victim; ln -s victim good"))
		if got := s.store.rclone("cat", "store:data/set/victim") + s.store.rclone("cat", "store:data/set/good"); state != "FAILED" || got != "earliergood" {
			t.Errorf("with damaged uploads, the job is %s (%s), and the earlier objects hold %q", state, comment, got)
		}

		// rclone takes a file for unchanged if it has the time of its object.
		s.store.badUploads.Store(0)
		for _, data := range []string{"alpha", "omega", "longer"} {
			s.complete(s.save("s3://data/set", "printf "+data+" >victim; touch -d @1000000 victim"))
			if got := s.store.rclone("cat", "store:data/set/victim"); got != data {
				t.Errorf("the object holds %q, want %q", got, data)
			}
		}
	})
}

// quirks make the proxy of a store behave as other servers and bad networks do. Only objects named victim are damaged.
type quirks struct {
	hidesSums    atomic.Bool // ETags look like MD5 sums, but are none
	isKMS        atomic.Bool // responses say that objects are encrypted
	badDownloads atomic.Int32
	badUploads   atomic.Int32

	choseKey atomic.Bool // a request has named an encryption
}

func (q *quirks) changeRequest(req *http.Request) {
	if req.Header.Get("X-Amz-Server-Side-Encryption") != "" {
		q.choseKey.Store(true)
	}
	if req.Method != http.MethodPut || !strings.HasSuffix(req.URL.Path, "/victim") || q.badUploads.Add(-1) < 0 {
		return
	}
	req.Body = damage(req.Body)
}

func (q *quirks) changeResponse(r *http.Response) {
	req := r.Request
	if req.Method == http.MethodGet && strings.HasSuffix(req.URL.Path, "/victim") && r.StatusCode/100 == 2 && q.badDownloads.Add(-1) >= 0 {
		r.Body = damage(r.Body)
	}
	if !q.hidesSums.Load() || req.URL.Query().Has("partNumber") { // the server needs the ETags of parts back
		return
	}
	// As under KMS, equal objects of different names get different ETags.
	hide := func(key, etag string) string {
		return md5Pattern.ReplaceAllStringFunc(etag, func(sum string) string { return fmt.Sprintf("%x", md5.Sum([]byte(key+sum))) })
	}
	_, key, _ := strings.Cut(req.URL.Path[1:], "/")
	if etag := r.Header.Get("ETag"); etag != "" {
		r.Header.Set("ETag", hide(key, etag))
		if q.isKMS.Load() {
			r.Header.Set("X-Amz-Server-Side-Encryption", "aws:kms")
		}
	}
	if req.Method == http.MethodGet && key == "" {
		listing, _ := io.ReadAll(r.Body)
		r.Body.Close()
		r.Body = io.NopCloser(strings.NewReader(entryPattern.ReplaceAllStringFunc(string(listing), func(entry string) string {
			return hide(entryPattern.FindStringSubmatch(entry)[1], entry)
		})))
	}
}

var (
	md5Pattern   = regexp.MustCompile(`[0-9a-f]{32}`)
	entryPattern = regexp.MustCompile(`(?s)<Key>(.*?)</Key>.*?</ETag>`)
)

func damage(body io.ReadCloser) io.ReadCloser {
	defer body.Close()
	data, _ := io.ReadAll(body)
	if len(data) > 0 {
		data[0] ^= 1
	}
	return io.NopCloser(bytes.NewReader(data))
}
