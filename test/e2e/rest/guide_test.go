package rest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"muster/test/framework/checkout"
)

// guideBlock returns the code block of the guide that has a language and begins with a prefix.
func guideBlock(t *testing.T, language, prefix string) string {
	t.Helper()
	guide := must(os.ReadFile(filepath.Join(checkout.Root(t), "docs/user/rest-api.md")))(t)
	_, rest, isFound := strings.Cut(string(guide), "```"+language+"\n"+prefix)
	if !isFound {
		t.Fatalf("the guide has no %s block that begins with %q", language, prefix)
	}
	block, _, _ := strings.Cut(rest, "```")
	return prefix + block
}

// buildModule builds a program in a module of its own with the guide's commands, which may download nothing.
func buildModule(t *testing.T, source string) (program string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", "cat > main.go\n"+guideBlock(t, "sh", "go mod init"))
	cmd.Dir = t.TempDir()
	cmd.Stdin = strings.NewReader(source)
	cmd.Env = append(cmd.Environ(), "MUSTER_SOURCE="+checkout.Root(t), "GOPROXY=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return filepath.Join(cmd.Dir, "example")
}

// program returns a command that runs in the site's directory, with the variables that the guide sets.
func (c *client) program(name string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*eventTimeout)
	c.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = c.site.dir
	cmd.Env = append(cmd.Environ(), "MUSTER_URL="+c.site.url, "SLURM_JWT="+c.token)
	cmd.Stderr = c.t.Output()
	return cmd
}

// expectGuideTask runs a program that does the guide's task.
func (c *client) expectGuideTask(name string, args ...string) {
	c.t.Helper()
	out, err := c.program(name, args...).Output()
	if err != nil || !regexp.MustCompile(`^loading\nFAILED .*\b3\b.*\n$`).Match(out) {
		c.t.Errorf("%s: got %q and %v, want the output and the exit code of the job", name, out, err)
	}
}

func TestGuide(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"bash", "curl", "jq", "python3"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed", tool)
		}
	}
	user := newSite(t, "").admin
	user.expectGuideTask("bash", "-ec", guideBlock(t, "bash", "api()"))
	user.expectGuideTask("python3", "-c", guideBlock(t, "python", "import"))
	user.expectGuideTask(buildModule(t, guideBlock(t, "go", "package main")))
}
