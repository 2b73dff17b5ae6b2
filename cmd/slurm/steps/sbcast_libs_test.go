package steps

import (
	"slices"
	"strings"
	"testing"

	"muster/slurm"
)

func TestParseLddOutput(t *testing.T) {
	const lddOutput = `	linux-vdso.so.1 (0x00007ffd0a9f2000)
	libmine.so => /home/a/lib/libmine.so (0x00007f2a1c000000)
	libdl.so => /libs/libdl.so (0x00007f2a1b000000)
	libc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f2a1a000000)
	/lib64/ld-linux-x86-64.so.2 (0x00007f2a1d000000)
`
	for _, c := range []struct {
		without string
		want    []string
	}{
		{strings.Join(slurm.BcastExclude(), ","), []string{"/home/a/lib/libmine.so", "/libs/libdl.so"}},
		{"/home/a/,/libs", []string{"/lib/x86_64-linux-gnu/libc.so.6"}},
	} {
		got, err := parseLddOutput(lddOutput, strings.Split(c.without, ","))
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("excluding %s: got %v, %v, want %v", c.without, got, err, c.want)
		}
	}
	if _, err := parseLddOutput("\tlibmine.so => not found\n", nil); err == nil || !strings.Contains(err.Error(), "libmine.so") {
		t.Errorf("missing library: got error %v, want one that names it", err)
	}
}
