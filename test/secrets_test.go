package test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const secretVariable = `\$\{?(\w*(TOKEN|SECRET|PASSWORD|JWT|API_KEY)|token|secret|password|key)\b`

var (
	// secretArguments match a command line with a secret, and the definition of an option or argument that takes one.
	secretArguments = []*regexp.Regexp{
		regexp.MustCompile("muster join [^`<|#]*" + `(muster1-|\bTOKEN\b|` + secretVariable + `)`),
		regexp.MustCompile(`(?i)(-H|--header)[ =]*\\?["']?(authorization|cookie|x-slurm-user-token):`),
		regexp.MustCompile(`\s--?[\w.-]+[ =]["']?[\w:=]*` + secretVariable),
		regexp.MustCompile(`\b(curl|wget|env|sudo|ssh|xauth|xdg-open) ` + "[^`<|#]*" + secretVariable),
		regexp.MustCompile(`String(Slice)?Flag\{\s*Name: +"([\w-]+-)?(token|secret|password|cookie|api-key)"`),
		regexp.MustCompile(`(UsageText|ArgsUsage):.*\b(TOKEN|SECRET|PASSWORD)\b`),
		regexp.MustCompile(`exec\.Command(Context)?\(.*(?i:token|secret|password|cookie|ticket)\b`),
	}
	// mentionsSecret spares most lines the slow patterns.
	mentionsSecret = []string{"token", "secret", "password", "jwt", "key", "cookie", "ticket", "authorization", "muster1-"}
)

func hasSecretArgument(line string) bool {
	lower := strings.ToLower(line)
	return slices.ContainsFunc(mentionsSecret, func(word string) bool { return strings.Contains(lower, word) }) &&
		slices.ContainsFunc(secretArguments, func(pattern *regexp.Regexp) bool { return pattern.MatchString(line) })
}

// All users of a host can read its command lines. This test covers the programs, documents, examples and units.
func TestNoSecretOnCommandLines(t *testing.T) {
	t.Parallel()
	root := os.DirFS("..")
	skipped := []string{".git", "bin", "dist", "node_modules", "test", "testdata"}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(skipped, path.Base(name)):
			return fs.SkipDir
		case !entry.Type().IsRegular() || strings.HasSuffix(name, "_test.go") || name == ".test-log.json":
			return nil
		}
		text, err := fs.ReadFile(root, name)
		for line := range strings.Lines(strings.NewReplacer("\\\n", " ", "Flag{\n", "Flag{").Replace(string(text))) {
			if hasSecretArgument(line) {
				t.Errorf("%s puts a secret on a command line; use a file, standard input or a prompt:\n%s", name, line)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestHasSecretArgument(t *testing.T) {
	for line, want := range map[string]bool{
		`muster join --controllers c1 muster1-n7qe...`:     true,
		`curl -H "Authorization: Bearer abc" $url`:         true,
		`curl "$url?token=$SLURM_JWT"`:                     true,
		`vllm serve --api-key "$MUSTER_SECRET"`:            true,
		`&cli.StringFlag{Name: "join-token"}`:              true,
		`UsageText: "muster enroll TOKEN|-",`:              true,
		`exec.Command("xauth", "add", display, cookie)`:    true,
		`echo $token | muster join --controllers c1`:       false,
		`curl -H @<(echo "Authorization: Bearer $key") $u`: false,
		`export JUPYTER_TOKEN=$MUSTER_SECRET`:              false,
		`&cli.StringFlag{Name: "token-file"}`:              false,
	} {
		if got := hasSecretArgument(line); got != want {
			t.Errorf("%s: got %t, want %t", line, got, want)
		}
	}
}
