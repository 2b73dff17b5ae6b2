//go:build full

package containers

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"muster/test/framework/images"
)

// The image holds the program and its libraries. The plugins that MPI libraries load at run time are
// mounted from the host.
func TestMPI(t *testing.T) {
	s := newSite(t, "")
	for library, option := range map[string]string{"mpich": "--mpi=pmi2", "openmpi": "--mpi=pmix"} {
		t.Run(library, func(t *testing.T) {
			requirePrograms(t, "mpicc."+library)
			if _, err := os.Stat(filepath.Join(s.Bin, "muster-pmix")); err != nil && option == "--mpi=pmix" {
				t.Skip("needs muster-pmix; make build needs a C compiler, pkg-config and libpmix-dev to build it")
			}
			program := filepath.Join(t.TempDir(), "ring")
			if out, err := exec.Command("mpicc."+library, "-o", program, "../mpi/testdata/ring.c").CombinedOutput(); err != nil {
				t.Fatalf("mpicc.%s: %v\n%s", library, err, out)
			}
			files := images.HostFiles(t, program)
			files["/usr/bin/ring"] = files[program]
			delete(files, program)
			config := images.Config{Env: []string{
				// There are more ranks than CPUs, and only the loopback interface is sure to exist.
				"MPIR_CVAR_POLLS_BEFORE_YIELD=1", "OMPI_MCA_mpi_yield_when_idle=1",
				"OMPI_MCA_pml=ob1", "OMPI_MCA_btl=self,vader,tcp", "OMPI_MCA_btl_tcp_if_include=lo", "HWLOC_COMPONENTS=-gl",
				// UCX takes the two nodes for one host, and would open files of the other node's container.
				"UCX_POSIX_USE_PROC_LINK=n",
			}}
			image := s.registry.Push(t, library+":1", images.New(t, config, images.Layer(t, files)))
			forEachUser(t, func(t *testing.T, uid int) {
				sh := s.newShell(t, uid)
				sh.export("IMAGE", image)
				for _, remap := range []string{"--no-container-remap-root", "--container-remap-root"} {
					sh.expect(`srun -Q -N2 -n4 --container-image=$IMAGE --container-mounts=/usr/lib,/usr/share,/etc/alternatives `+option+` `+remap+` ring > out; sort out`,
						"rank 0 of 4 ring 10 sum 6\nrank 1 of 4 ring 3 sum 6\nrank 2 of 4 ring 6 sum 6\nrank 3 of 4 ring 10 sum 6")
				}
			})
		})
	}
}
