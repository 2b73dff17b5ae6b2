package smoke

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// The README's script recovers, and the README shows what the commands print.
func TestReadme(t *testing.T) {
	readme, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	excerpt := func(pattern string) string {
		match := regexp.MustCompile(`(?s)` + pattern).FindSubmatch(readme)
		if match == nil {
			t.Fatalf("the README has nothing like %q", pattern)
		}
		return string(match[1])
	}
	c := cluster.Up(t, strings.Fields(excerpt(`dev up --dir \S+ (.*?)\n`))...)
	u := &user{t: t, cluster: c, dir: t.TempDir()}

	awaitText := func(file, text string) {
		t.Helper()
		var content []byte
		if !poll.Happens(poll.Timeout, func() bool {
			content, _ = os.ReadFile(filepath.Join(u.dir, file)) // it may not exist yet
			return strings.Contains(string(content), text)
		}) {
			t.Fatalf("%s lacks %q:\n%s", file, text, content)
		}
	}

	u.write("train.sh", excerpt("```bash\n(.*?)```"))
	u.submit("train.sh")
	awaitText("checkpoint", "\n")
	c.Fault("n2", strings.Fields(excerpt(`dev fault --dir \S+ --node n2 (.*?)\n`))...)
	for line := range strings.SplitSeq(excerpt(`\$ cat train.out\n(.*?) \d+\n`+"```"), "\n") {
		awaitText("train.out", line)
	}

	id := u.submit("--nodelist=n1", "--wrap", excerpt(`--wrap '(.*?)'`))
	u.awaitRecords(id, "State", "FAILED")
	answer := c.MustRun(u.dir, "muster", "why", id)
	for part := range strings.SplitSeq(excerpt(`\$ muster why 2\n(.*?)\n\$`), "...\n") {
		if !strings.Contains(answer, part) {
			t.Errorf("muster why lacks %q:\n%s", part, answer)
		}
	}
}
