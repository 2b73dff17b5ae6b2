package job

import "errors"

// ErrContainersDisabled is the error for a container request on a cluster that does not allow them.
var ErrContainersDisabled = errors.New("containers are disabled on this cluster by [access] in cluster.toml")

// Container holds the container options of a batch script or a step. Except for Bundle, the options
// and their meaning are those of NVIDIA's pyxis plugin for Slurm. Host paths are absolute: the commands
// resolve relative paths against the working directory.
type Container struct {
	// Image is a registry reference, [docker://][USER@][REGISTRY#]IMAGE[:TAG][@DIGEST], or the path of a
	// squashfs file, an OCI layout or a root directory. It may be "" if Name is set.
	Image         string            `wire:"1"`
	Mounts        []ContainerMount  `wire:"2"`
	WorkDir       string            `wire:"3"` // inside the container; "" selects the image's
	Name          string            `wire:"4"` // keeps the root file system on the node for later steps and jobs
	NameMode      ContainerNameMode `wire:"5"`
	Save          string            `wire:"6"` // squashfs file to write when the tasks have exited
	MountHome     TriState          `wire:"7"`
	RemapRoot     TriState          `wire:"8"`
	Entrypoint    TriState          `wire:"9"`
	EntrypointLog bool              `wire:"10"`
	Writable      TriState          `wire:"11"`
	Env           []string          `wire:"12"` // variables whose value in the job overrides the image's
	UnshareNet    bool              `wire:"13"`
	UnshareIPC    bool              `wire:"14"`
	UnshareUTS    bool              `wire:"15"`
	// Bundle is the directory of an OCI runtime bundle (Slurm's --container). It excludes all other
	// options.
	Bundle string `wire:"16"`
}

// ContainerMount is one entry of --container-mounts.
type ContainerMount struct {
	Source string `wire:"1"` // host path, MountTmpfs or MountDetach
	Target string `wire:"2"` // absolute path inside the container
	// Flags are options as in fstab(5), such as ro, rprivate or, for MountTmpfs, size=1g.
	Flags []string `wire:"3"`
}

// Values of ContainerMount.Source that are not paths.
const (
	MountTmpfs  = "tmpfs"  // mounts an empty tmpfs
	MountDetach = "umount" // removes an earlier mount
)

// ContainerNameMode says how a step treats an existing container of the same name
// (--container-name=NAME:MODE).
type ContainerNameMode uint8

// ContainerNameMode values.
const (
	NameAuto   ContainerNameMode = iota // create the container, reuse it, or join it if it is running
	NameCreate                          // fail if the container exists
	NameExec                            // fail unless the container is running
	NameNoExec                          // reuse the root file system, but never join the running container
)

// ImagePin records the digest to which an image reference was first resolved in a job, so that all
// nodes, steps and attempts of the job run the same image.
type ImagePin struct {
	Reference string `wire:"1"` // fully qualified: registry, repository and tag
	Digest    string `wire:"2"` // ALGORITHM:HEX
}
