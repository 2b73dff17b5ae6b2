package codeview

import "testing"

func TestIsIgnored_FollowsGit(t *testing.T) {
	rules := map[string]string{
		"":    "# comment\n*_pb2.py\n/local.py\nbuild/\nsrc/**/gen_*.py\n!keep_pb2.py\nlogs/**\n[!a]x.py\n",
		"pkg": "_version.py\n!own_pb2.py\n",
	}
	for file, want := range map[string]bool{
		"a_pb2.py": true, "pkg/a_pb2.py": true, "keep_pb2.py": false, "pkg/own_pb2.py": false,
		"local.py": true, "pkg/local.py": false, "pkg/build/a.py": true, "build": false, "build/keep_pb2.py": true,
		"src/gen_a.py": true, "src/a/b/gen_a.py": true, "gen_a.py": false, "logs/a/b.py": true, "logs": false,
		"bx.py": true, "ax.py": false, "pkg/_version.py": true, "_version.py": false, "# comment": false,
	} {
		if got := isIgnored(file, func(dir string) []ignoreRule { return parseIgnoreRules(rules[dir]) }); got != want {
			t.Errorf("%s: got %t, want %t", file, got, want)
		}
	}
}
