package containers

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/test/framework/images"
	"muster/test/framework/poll"
)

// loginFromVariable makes $TOKEN the password for all registries of a test.
const loginFromVariable = `mkdir -p ~/.config/enroot; echo 'machine 127.0.0.1 login user password $TOKEN' >~/.config/enroot/.credentials`

// pushNamed pushes an image whose top layer has its name in /name.
func pushNamed(t *testing.T, registry *images.Registry, name string) (reference string, top v1.Layer) {
	top = images.Layer(t, images.Files{"/name": {Data: name}})
	return registry.Push(t, name, images.New(t, images.Config{}, top)), top
}

func TestPull_ThrottlingIsNeitherFailureNorHang(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	var downloads atomic.Int32
	throttle := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if strings.Contains(req.URL.Path, "/blobs/") && downloads.Add(1) == 4 {
			w.Header().Set("Retry-After", "10")
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		s.registry.ServeHTTP(w, req)
	}))
	defer throttle.Close()
	sh := s.newShell(t, os.Getuid())
	sh.export("IMAGE", throttle.Listener.Addr().String()+"/base:1")
	sh.start(`sbatch --wait -N4 -o out --no-requeue --hang-timeout=5s --progress=file:beat \
		--wrap 'touch beat; srun -K --container-image=$IMAGE true && echo finished; sleep 600'`)()
	if out := sh.run("cat out"); !regexp.MustCompile(`(?s)retrying for up to 10 minutes.*finished.*is hung`).MatchString(out) {
		t.Errorf("want a retry, the step's end, and only then a hang:\n%s", out)
	}
}

func TestPull_SpareIsReadyBeforeItIsNeeded(t *testing.T) {
	t.Parallel()
	requireUserNamespaces(t, ordinaryUID())
	s := newSite(t, "")
	sh := s.newShell(t, ordinaryUID())
	sh.run(loginFromVariable)
	sh.export("TOKEN", "right")
	tagged, taggedLayer := pushNamed(t, s.registry, "tagged")
	s.registry.RequireLogin("tagged", "user", "right")
	exactLayer := images.Layer(t, images.Files{"/name": {Data: "exact"}})
	exact := images.New(t, images.Config{}, exactLayer)
	digest, err := exact.Digest()
	if err != nil {
		t.Fatal(err)
	}
	sh.export("IMAGES", tagged+" "+s.registry.Push(t, "exact", exact)+"@"+digest.String())
	wait := sh.start(`sbatch --wait -N2 -w n1,n2 -x n4 --spare-nodes=1 -o out --wrap '
		for image in $IMAGES; do srun --container-image=$image cat /name || exit; done
		touch pulled; [ -n "$SLURM_RESTART_COUNT" ] || sleep 600'`)
	sh.awaitFile("pulled")
	poll.Until(t, "the spare has the last image", func() bool {
		return regexp.MustCompile(`(?m)^n3 .* image .*/exact`).MatchString(sh.run("muster cache list"))
	})
	s.newShell(t, os.Getuid()).run("scontrol update NodeName=n2 State=DOWN Reason=test")
	code := wait().Code
	if out := sh.run("cat out"); code != 0 || strings.Contains(out, "on n3") {
		t.Errorf("exit code %d; want a restart without a pull on n3:\n%s", code, out)
	}
	if got := s.registry.Downloads(t, taggedLayer) + s.registry.Downloads(t, exactLayer); got != 6 {
		t.Errorf("%d downloads of two layers on three nodes", got)
	}
}

func TestPull_EndsOnSpareWithTheJob(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	sh := s.newShell(t, os.Getuid())
	image, layer := pushNamed(t, s.registry, "slow")
	sh.run("srun -w n1 --container-image=" + image + " true")
	s.registry.Stall(t, layer)
	wait := sh.start("sbatch --wait -N1 -w n1 --spare-nodes=1 --wrap 'srun --container-image=" + image + " true; until [ -e end ]; do sleep 0.1; done'")
	poll.Until(t, "the spare's download", func() bool { return s.registry.Downloads(t, layer) == 2 })
	sh.run("touch end")
	if out := wait(); out.Code != 0 {
		t.Fatalf("the job has failed: %+v", out)
	}
	// A surviving pull would hold the layer's lock until its stall timeout.
	sh.run("timeout 40 srun -N4 --exclusive --container-image=" + image + " true")
}
