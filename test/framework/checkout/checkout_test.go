package checkout

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestRoot_InvalidatesCachedResults(t *testing.T) {
	source, err := os.ReadFile("checkout.go")
	if err != nil {
		t.Fatal(err)
	}
	module := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		path := filepath.Join(module, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	isCached := func() bool {
		t.Helper()
		cmd := exec.Command("go", "test", "-vet=off", "./checkout")
		cmd.Dir = module
		cmd.Env = append(cmd.Environ(), "GOFLAGS=-mod=mod") // overrides a -count of the user's
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("go test: %v\n%s", err, out)
		}
		return strings.Contains(string(out), "(cached)")
	}
	write("go.mod", "module m\n\ngo 1.27\n")
	write("checkout/checkout.go", string(source))
	write("checkout/root_test.go", `package checkout; import "testing"; func Test(t *testing.T) { Root(t) }`)
	write("daemon/leader/leader.go", "package leader\n")
	write("bin/daemon", "")
	isCached()

	for _, name := range []string{"daemon/leader/leader.go", "daemon/leader/new.go", "bin/daemon"} {
		if !isCached() {
			t.Fatal("the result is not cached although nothing has changed")
		}
		write(name, "package leader // changed\n")
		if isCached() {
			t.Errorf("the result is cached although %s has changed", name)
		}
	}
}
