package noded

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
)

// countHugePagesWord makes the test program print countHugePages.
const countHugePagesWord = "count-huge-pages"

// countHugePages uses pages of 2 MB until it gets no more.
func countHugePages() int {
	for n := 0; ; n++ {
		page, err := unix.Mmap(-1, 0, 2<<20, unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_HUGETLB|unix.MAP_HUGE_2MB)
		if err != nil {
			return n
		}
		page[0] = 1
	}
}

func having(d *pb.PartDevice) func(*pb.Launch, *job.Request) {
	return func(l *pb.Launch, _ *job.Request) { l.Part.Devices = []*pb.PartDevice{d} }
}

// needHugePages returns how many pages of 2 MB are free, at least want. Only make test-full changes
// the machine for that, until the test ends.
func needHugePages(t *testing.T, want int) int {
	const dir = "/sys/kernel/mm/hugepages/hugepages-2048kB/"
	read := func(name string) int {
		text, _ := os.ReadFile(dir + name)
		n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		return n
	}
	setAside := func(n int) error { return os.WriteFile(dir+"nr_hugepages", []byte(strconv.Itoa(n)), 0) }
	if lack := want - read("free_hugepages"); lack > 0 && os.Getenv("MUSTER_FULL") != "" {
		before := read("nr_hugepages")
		if err := setAside(before + lack); err != nil {
			t.Skipf("needs the right to set huge pages aside: %v", err)
		}
		t.Cleanup(func() {
			if err := setAside(before); err != nil {
				t.Errorf("huge pages are not given back: %v", err)
			}
		})
	}
	free := read("free_hugepages")
	if free < want {
		t.Skipf("needs %d free huge pages of 2 MB (sysctl vm.nr_hugepages); make test-full sets them aside", want)
	}
	return free
}

func TestHugePagesAreThoseOfTheJob(t *testing.T) {
	needRoot(t)
	free := needHugePages(t, 4)
	s := newSite(t)
	self := filepath.Join(s.work, "count") // the job's user may not reach the test program
	program, err := os.ReadFile("/proc/self/exe")
	if err := errors.Join(err, os.WriteFile(self, program, 0o755)); err != nil {
		t.Fatal(err)
	}
	sizes := []uint64{2 << 20, 4 << 10} // no kernel has the second, which must not harm
	for i, c := range []struct {
		sizes       []uint64
		given, want int
	}{{nil, 0, free}, {sizes, 0, 0}, {sizes, 3, 3}, {sizes, 1, 1}, {sizes, 0, 0}, {nil, 0, free}} {
		id := uint32(i + 1)
		file := fmt.Sprint("o", i)
		s.tell(&pb.ToNode{Welcome: &pb.Welcome{HugePageSizes: c.sizes}})
		s.launch(id, self+" "+countHugePagesWord, stdout(file), having(&pb.PartDevice{Name: "hugepages", Type: "2MB", Count: uint64(c.given)}))
		s.released(id)
		if got := s.output(file); got != fmt.Sprintln(c.want) {
			t.Errorf("job %d, %+v: it could use %q", id, c, got)
		}
	}
}

func TestSlicesReachAJobByTheirIDs(t *testing.T) {
	needRoot(t)
	s := newSite(t)
	dir := t.TempDir()
	w := &pb.Welcome{}
	if len(s.hello.Found.GetDevices()) != 0 {
		t.Skip("needs a machine without GPUs")
	}
	open := []string{filepath.Dir(dir), dir}
	for i := range uint32(3) {
		file := filepath.Join(dir, fmt.Sprint("cap", i))
		if err := unix.Mknod(file, unix.S_IFCHR, int(unix.Mkdev(4000, i))); err != nil {
			t.Skipf("needs the right to make device files: %v", err)
		}
		open = append(open, file)
		w.Devices = append(w.Devices, &pb.Device{Name: "gpu", Type: "1g.10gb", Index: i, File: file, Uuid: fmt.Sprint("MIG-", i)})
	}
	for _, name := range open {
		if err := os.Chmod(name, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s.tell(&pb.ToNode{Welcome: w})
	s.launch(1, "cd "+dir+"; cat cap* 2>&1 | grep -o 'cap.: No such device'; echo $CUDA_VISIBLE_DEVICES", stdout("o"),
		having(&pb.PartDevice{Name: "gpu", Type: "1g.10gb", Count: 2, Index: []uint32{0, 2}}))
	s.released(1)
	if got, want := s.output("o"), "cap0: No such device\ncap2: No such device\nMIG-0,MIG-2\n"; got != want {
		t.Errorf("reached and told: %q, want %q", got, want)
	}
}
