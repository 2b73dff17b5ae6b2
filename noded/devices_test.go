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
	"muster/conf/settings"
	"muster/gres"
	"muster/job"
	"muster/test/framework/executable"
)

// countHugePagesArg makes the test binary print the result of countHugePages.
const countHugePagesArg = "count-huge-pages"

// countHugePages maps 2 MB pages until that fails and returns how many it got.
func countHugePages() int {
	for n := 0; ; n++ {
		page, err := unix.Mmap(-1, 0, 2<<20, unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_HUGETLB|unix.MAP_HUGE_2MB)
		if err != nil {
			return n
		}
		page[0] = 1
	}
}

func withDevice(d *pb.AllocatedGres) func(*pb.Launch, *job.Request) {
	return func(l *pb.Launch, _ *job.Request) { l.Resources.Devices = []*pb.AllocatedGres{d} }
}

// needHugePages returns the number of free 2 MB pages and skips the test if there are fewer than
// want. Only `make test-full` reserves additional pages, for the duration of the test.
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
			t.Skipf("needs permission to reserve huge pages: %v", err)
		}
		t.Cleanup(func() {
			if err := setAside(before); err != nil {
				t.Errorf("restore nr_hugepages: %v", err)
			}
		})
	}
	free := read("free_hugepages")
	if free < want {
		t.Skipf("needs %d free 2 MB huge pages (sysctl vm.nr_hugepages); make test-full reserves them", want)
	}
	return free
}

func TestHugePages_LimitedToAllocation(t *testing.T) {
	// Not parallel: it counts the host's huge pages.
	needRoot(t)
	free := needHugePages(t, 4)
	s := newTestNode(t)
	self := filepath.Join(s.work, "count") // the job's user may not have access to the test binary
	program, err := os.ReadFile("/proc/self/exe")
	if err := errors.Join(err, executable.Write(self, program)); err != nil {
		t.Fatal(err)
	}
	sizes := []uint64{2 << 20, 4 << 10} // no kernel supports the second size, which must be harmless
	for i, c := range []struct {
		sizes       []uint64
		given, want int
	}{{nil, 0, free}, {sizes, 0, 0}, {sizes, 3, 3}, {sizes, 1, 1}, {sizes, 0, 0}, {nil, 0, free}} {
		id := uint32(i + 1)
		file := fmt.Sprint("o", i)
		s.send(&pb.ToNode{Config: newConfig(0, settings.Node{HugePageSizes: c.sizes})})
		s.launch(id, self+" "+countHugePagesArg, stdout(file), withDevice(&pb.AllocatedGres{Name: "hugepages", Type: "2MB", Count: uint64(c.given)}))
		s.waitReleased(id)
		if got := s.output(file); got != fmt.Sprintln(c.want) {
			t.Errorf("job %d, %+v: mapped %q pages", id, c, got)
		}
	}
}

func TestMIG_VisibleByUUID(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	dir := t.TempDir()
	w := settings.Node{}
	if len(s.hello.Inventory.GetDevices()) != 0 {
		t.Skip("needs a machine without GPUs")
	}
	open := []string{filepath.Dir(dir), dir}
	for i := range uint32(3) {
		file := filepath.Join(dir, fmt.Sprint("cap", i))
		if err := unix.Mknod(file, unix.S_IFCHR, int(unix.Mkdev(4000, i))); err != nil {
			t.Skipf("needs permission to create device files: %v", err)
		}
		open = append(open, file)
		w.Devices = append(w.Devices, gres.Device{Name: "gpu", Type: "1g.10gb", Index: int(i), File: file, UUID: fmt.Sprint("MIG-", i)})
	}
	for _, name := range open {
		if err := os.Chmod(name, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s.send(&pb.ToNode{Config: newConfig(2, w)})
	s.waitFor("a registration with the devices", func() bool { return s.hello.ConfigSerial == 2 })
	s.launch(1, "cd "+dir+"; cat cap* 2>&1 | grep -o 'cap.: No such device'; echo $CUDA_VISIBLE_DEVICES", stdout("o"),
		withDevice(&pb.AllocatedGres{Name: "gpu", Type: "1g.10gb", Count: 2, Index: []uint32{0, 2}}))
	s.waitReleased(1)
	if got, want := s.output("o"), "cap0: No such device\ncap2: No such device\nMIG-0,MIG-2\n"; got != want {
		t.Errorf("accessible and visible devices = %q, want %q", got, want)
	}
}
