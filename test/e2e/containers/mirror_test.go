//go:build full

package containers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/images"
	"muster/test/framework/poll"
)

func TestMirror_PullThroughCacheDistributesImages(t *testing.T) {
	t.Parallel()
	upstream := images.NewRegistry(t)
	dir := t.TempDir()
	address, stop := startRegistry(t, dir, fmt.Sprintf(`proxy: {remoteurl: "http://%s"}`, upstream.Host))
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
