//go:build full

package rest

import (
	"os/exec"
	"path/filepath"
	"testing"
)

func TestGeneratedClient_DoesTheGuidesTask(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("npm"); err != nil {
		t.Skip("npm is not installed")
	}
	user := newSite(t, "").admin
	const build = `cp "$0" . && npm init --yes &&
		npm install --ignore-scripts --no-audit openapi-typescript@7.13.0 openapi-fetch@0.15.0 typescript@5.9.3 @types/node@20 &&
		npx openapi-typescript "$MUSTER_URL/api/v1/openapi.json" -o schema.d.mts &&
		npx tsc --strict --module nodenext task.mts`
	if out, err := user.program("sh", "-c", build, must(filepath.Abs("testdata/task.mts"))(t)).Output(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	user.expectGuideTask("node", "task.mjs")
}
