package main

import (
	"flag"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	v1 "muster/api/v1"
)

func TestLogs_KeepsSplitSequencesAcrossFiles(t *testing.T) {
	var out strings.Builder
	r := &logReader{c: cli.NewContext(&cli.App{Writer: &out}, new(flag.FlagSet), nil)}
	positions := map[string]*logPosition{"o": {}, "e": {}}
	for _, part := range [][2]string{{"o", "\x1b[3"}, {"e", "a\xc3"}, {"o", "2mgreen\n"}, {"e", "\xa9\n"}} {
		file := v1.JobOutputFile{Name: part[0], Path: part[0]}
		if err := r.printPart(positions[file.Path], file, &v1.JobOutput{NextOffset: 1, Data: []byte(part[1])}, true); err != nil {
			t.Fatal(err)
		}
	}
	want := "==> o: o <==\n\n==> e: e <==\na\n==> o: o <==\n\x1b[32mgreen\n\x1b[0m==> e: e <==\n\u00e9\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
