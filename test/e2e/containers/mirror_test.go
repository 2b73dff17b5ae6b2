//go:build full

package containers

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"muster/test/framework/images"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

func TestMirror_PullThroughCacheDistributesImages(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "docker-registry")
	upstream := images.NewRegistry(t)
	address := fmt.Sprint("127.0.0.1:", ports.Reserve(t))
	dir := t.TempDir()
	writeFile(t, dir+"/config.yml", fmt.Sprintf(`version: 0.1
storage: {filesystem: {rootdirectory: %q}}
http: {addr: %q}
proxy: {remoteurl: "http://%s"}
`, dir, address, upstream.Host))
	proxy := exec.Command("docker-registry", "serve", dir+"/config.yml")
	proxy.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := proxy.Start(); err != nil {
		t.Fatal(err)
	}
	stop := func() {
		proxy.Process.Kill()
		proxy.Wait()
	}
	defer stop()
	poll.Until(t, "the proxy listens", func() bool {
		response, err := http.Get("http://" + address)
		return err == nil && response.Body.Close() == nil
	})
	sh := newSiteWith(t, fmt.Sprintf(`mirrors = ["%s=%s"]`, upstream.Host, address), "").newShell(t, os.Getuid())

	image, layer := pushNamed(t, upstream, "public")
	sh.expect("srun -w n1 --container-image="+image+" cat /name", "public")
	digest, err := layer.Digest()
	if err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the proxy has stored the layer", func() bool {
		_, err := os.Stat(filepath.Join(dir, "docker/registry/v2/repositories/public/_layers/sha256", digest.Hex, "link"))
		return err == nil
	})
	before := upstream.Downloads(t, layer)
	sh.expect("srun -N4 --container-image="+image+" cat /name", strings.Repeat("public", 4))
	if more := upstream.Downloads(t, layer) - before; more != 0 {
		t.Errorf("three further nodes have caused %d downloads from the registry", more)
	}
	sh.expectFailure("srun --container-image="+upstream.Host+"/mistyped true", "not found in registry "+upstream.Host)

	image, _ = pushNamed(t, upstream, "private")
	upstream.RequireLogin("private", "user", "right")
	sh.run(loginFromVariable)
	sh.expectFailure("TOKEN=wrong srun --container-image="+image+" true", "authentication to registry "+upstream.Host+" failed")
	sh.expect("TOKEN=right srun --container-image="+image+" cat /name", "private")

	stop()
	image, _ = pushNamed(t, upstream, "later")
	sh.expect("TOKEN=right srun --container-image="+image+" cat /name 2>err; grep -q 'skipping a mirror' err", "later")
}
