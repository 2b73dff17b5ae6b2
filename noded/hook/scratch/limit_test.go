package scratch

import (
	"slices"
	"testing"

	"muster/internal/dirtree"
)

func TestFindOffenders(t *testing.T) {
	const total = 1000
	job := func(bytes, cpus int64) *tenant { return &tenant{usage: dirtree.Usage{Bytes: bytes}, cpus: cpus} }
	limited := func(bytes, size, requested int64) *tenant {
		return &tenant{usage: dirtree.Usage{Bytes: bytes}, cpus: 1, size: size, requested: requested}
	}
	kept := func(bytes int64) *tenant { return &tenant{usage: dirtree.Usage{Bytes: bytes}, isEnding: true} }
	for _, c := range []struct {
		name       string
		free       int64
		freeInodes int64
		tenants    []*tenant
		want       []int
	}{
		{"the disk has room", 50, total, []*tenant{job(950, 1), job(0, 7)}, nil},
		{"alone on the node", 0, total, []*tenant{job(1000, 1)}, nil},
		{"alone with kept results", 0, total, []*tenant{job(900, 1), kept(100)}, nil},
		{"only the worst of two above their share", 0, total, []*tenant{job(300, 1), job(700, 1), job(0, 8)}, []int{1}},
		{"a large job has a large share", 0, total, []*tenant{job(700, 7), job(300, 1)}, []int{1}},
		{"--tmp raises the share", 0, total, []*tenant{limited(950, 0, 960), job(50, 7)}, nil},
		{"the offender is still ending", 0, total, []*tenant{kept(700), job(300, 1), job(0, 8)}, nil},
		{"other data has filled the disk", 0, total, []*tenant{job(50, 1), job(0, 1)}, nil},
		{"the disk has other data too", 0, total, []*tenant{job(300, 1), job(0, 1)}, []int{0}},
		{"inodes", 500, 0, []*tenant{job(400, 1), {usage: dirtree.Usage{Inodes: 990}, cpus: 1}}, []int{1}},
		{"a configured size always applies", 800, total, []*tenant{limited(101, 100, 0)}, []int{0}},
		{"--tmp raises the size", 500, total, []*tenant{limited(200, 100, 200), limited(201, 100, 200), limited(100, 100, 50)}, []int{1}},
		{"a job within its size is safe", 0, total, []*tenant{limited(900, 900, 0), limited(100, 900, 0)}, nil},
	} {
		d := disk{bytes: resource{total, c.free, total, 0}, inodes: resource{total, c.freeInodes, total, 0}}
		var got []int
		for offender := range findOffenders(d, c.tenants) {
			got = append(got, slices.Index(c.tenants, offender))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the offenders are %v, want %v", c.name, got, c.want)
		}
	}
}
