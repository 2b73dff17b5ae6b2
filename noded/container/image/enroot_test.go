package image

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"testing"

	"golang.org/x/sys/unix"

	"muster/test/framework/images"
)

func TestOpen_Directory(t *testing.T) {
	t.Setenv("JOB_DIR", "/job")
	outside := filepath.Join(t.TempDir(), "environment")
	must(t, os.WriteFile(outside, []byte("SECRET=1\n"), 0o600))
	tests := []struct {
		name  string
		files images.Files
		want  Config
	}{
		{"plain", images.Files{"file": {}}, Config{}},
		{"enroot", images.Files{
			environmentFile: {Data: "# comment\nA=1\n  B=\"two words\" \nC='x'\nD=a \"b\" $c\nnot valid\nA=${JOB_DIR}/bin\nE="},
			rcFile:          {Data: "# label\n\nmkdir -p \"/work dir\" 2> /dev/null\ncd \"/work dir\" && unset OLDPWD || exit 1\n\nexec \"$@\"\n"},
		}, Config{Env: []string{"A=/job/bin", "B=two words", "C=x", `D=a "b" $c`, "E="}, WorkDir: "/work dir", Entrypoint: rcEntrypoint}},
		{"init script", images.Files{rcFile: {Data: "#!/bin/sh\ncd /\n"}}, Config{}},
		{"link outside", images.Files{environmentFile: {Link: outside}}, Config{}},
		{"directory outside", images.Files{"etc": {Link: filepath.Dir(outside)}}, Config{}},
	}
	for _, test := range tests {
		dir := t.TempDir()
		images.WriteFiles(t, dir, test.files)
		img := newNode(t).open(t, dir)
		if !reflect.DeepEqual(img.Config, test.want) || !reflect.DeepEqual(img.Layers, []string{dir}) {
			t.Errorf("%s: got %+v, want %+v", test.name, img, test.want)
		}
	}

	dir := t.TempDir()
	must(t, os.Mkdir(dir+"/etc", 0o755))
	must(t, unix.Mkfifo(filepath.Join(dir, rcFile), 0o600))
	newNode(t).open(t, dir) // must not block
}

func TestFormatEnvironment(t *testing.T) {
	env := []string{"A=plain", `B="quoted"`, "C=two\nD=lines", "E=${HOME}", "F=", "odd.name=1"}
	want := append([]string{"KEPT=1"}, env...)
	text := "A=old\nKEPT=1"
	for range 2 {
		text = formatEnvironment(env, text)
		if got := ParseEnvironment(text); !reflect.DeepEqual(got, want) {
			t.Errorf("%q parses as %q, want %q", text, got, want)
		}
	}
}

func TestFormatRC(t *testing.T) {
	rc := ""
	// The second configuration comes from an image that has the first script.
	for _, entrypoint := range [][]string{{"sh", "-c", `echo "$PWD" "$0" "$1"`, "it's"}, rcEntrypoint} {
		dir := filepath.Join(t.TempDir(), "a \"b\" $c `d`")
		rc = formatRC(Config{WorkDir: dir, Entrypoint: entrypoint}, rc)
		out, err := exec.Command("sh", "-c", rc, "rc", "argument").CombinedOutput()
		if want := dir + " it's argument\n"; err != nil || string(out) != want {
			t.Errorf("script %q printed %q (%v), want %q", rc, out, err, want)
		}
	}
}

func TestImportName(t *testing.T) {
	for source, want := range map[string]string{
		"docker://ubuntu":                             "ubuntu+latest.sqsh",
		"docker://library/ubuntu:24.04":               "ubuntu+24.04.sqsh",
		"docker://user@registry.example.com#team/a:1": "team+a+1.sqsh",
		"docker://registry.example.com/library/a":     "library+a+latest.sqsh",
	} {
		if _, got, err := ImportName(source); got != want || err != nil {
			t.Errorf("%s: got %q (error: %v), want %q", source, got, err, want)
		}
	}
}
