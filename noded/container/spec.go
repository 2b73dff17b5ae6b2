// Package container defines how noded runs the processes of a step, or a batch script, in a container.
//
// All work is done by the muster-user-helper program, which runs as the job's user inside the job's
// cgroup. noded writes a Spec to a directory and then runs three commands:
//
//	muster-user-helper start DIR              once, before the tasks
//	muster-user-helper enter DIR PROGRAM ...  as each task
//	muster-user-helper stop DIR               once, after the last task
//
// The subpackages implement that program; noded imports none of them.
package container

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"muster/api"
	"muster/job"
)

// Program is the name of the executable, which is installed next to musterd.
const Program = "muster-user-helper"

// Subcommands of Program.
const (
	// StartCommand begins to build the container in a background process, the monitor, and exits. Each task
	// waits for the result, and the first task of the node prints any error.
	StartCommand = "start"
	// EnterCommand waits for the container and replaces itself with a program inside it. If the program has been given
	// task prologs by shepherd.TaskPrologArgs, it runs them on the host.
	EnterCommand = "enter"
	// StopCommand performs --container-save and ends the monitor. If it fails, it writes the
	// reason to descriptor 3.
	StopCommand = "stop"
	// ProbeCommand starts an empty container in DIR, which has only a Spec, and runs NoopCommand in it. If that
	// fails, it prints the reason. Otherwise it prints a line for each warning.
	ProbeCommand = "probe"
	// PrefetchCommand carries out the JSON-encoded Prefetch on its standard input.
	PrefetchCommand = "prefetch"
	// NoopCommand does nothing.
	NoopCommand = "noop"
	// PullingName is the name (proc_pid_comm(5)) of the program while it opens an image, by which noded recognizes that.
	PullingName = "muster-pull"
	// TransferCommand copies a named container between nodes. Its arguments are CACHE_DIR MAX_BYTES PREFIX PROGRAM NAME,
	// with a program such as api.ExportContainerProgram. PREFIX and NAME form a Spec.Name.
	TransferCommand = "transfer"
)

// MaxTaskBytes bounds the message that passes a task into a container. It is far above what exec accepts.
const MaxTaskBytes = 64 << 20

// ProbeTimeout is how long ProbeCommand may take.
const ProbeTimeout = 30 * time.Second

// NamePrefix begins the name under which enroot knows a container of pyxis.
const NamePrefix = "pyxis_"

// JobNamePrefix replaces NamePrefix at a site that scopes containers to their job.
func JobNamePrefix(id job.ID) string { return fmt.Sprintf("%s%d_", NamePrefix, id) }

// BinDir is the directory at which Spec.BinDir appears inside a container.
const BinDir = "/.muster/bin"

// DefaultPath is the PATH of an image that sets none, as in Docker, and of hooks.
const DefaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// SpecFile is the name of the JSON-encoded Spec in the container's directory.
const SpecFile = "spec.json"

// Spec describes the container of one step, or of the batch script, on one node.
type Spec struct {
	// Options are the job's options. A job.Default leaves the choice to Site.
	Options job.Container
	Site    Site

	// Name is enroot's name for the container: a prefix, and Options.Name or else JOB.STEP.
	Name string
	// UserEnv holds NAME=value entries from the user's enroot configuration, which override the image's. The monitor
	// sets it.
	UserEnv []string `json:"-"`

	Job         job.ID // the job that stores image pins; the leader of a heterogeneous job
	Attempt     string // identifies the attempt on this node, such as "41.0"
	Batch       bool   // the container runs the batch script
	FirstNode   bool   // this is the first node of the step, which performs --container-save
	WantsSpares bool   // the job has --spare-nodes
	// AttemptDir belongs to the user and lasts as long as the attempt. The containers of the attempt
	// share it.
	AttemptDir string

	User   User
	Socket string // the agent's socket
	BinDir string // host directory of Muster's programs
	// SharedPaths are files and directories that the job's variables refer to, such as the spool and
	// scratch directories. They appear at the same paths inside the container. Missing paths are skipped.
	SharedPaths []string
	Devices     Devices
	Cache       Cache
	Display     Display
	// Probe is set only for ProbeCommand, and lists all devices of the node.
	Probe *Devices
}

// Prefetch asks for an image to be pulled into the user's cache.
type Prefetch struct {
	Store api.ContainerStore
	Image string
	// Env holds NAME=value entries, of which later ones win. They are the user's, so a process that starts as root
	// must not have them in its environment.
	Env []string
}

// Display describes where the step's output appears; see image.Display.
type Display struct {
	Terminal bool
	Nodes    int
	Index    int
	Node     string
}

// Site holds the site's settings; see settings.Containers.
type Site struct {
	MountHome          bool
	RemapRoot          bool
	Writable           bool
	Mounts             []job.ContainerMount
	CDIDirs            []string
	InsecureRegistries []string
	InternalRegistries []string
	Mirrors            []string
}

// User is the job's user as the host knows it.
type User struct {
	UID   uint32
	GID   uint32
	Name  string
	Group string
	// These are "" if the name service did not answer.
	FullName, Home, Shell string
}

// Devices describes the node's devices from the job's point of view.
type Devices struct {
	Granted []Device // allocated to the job on this node
	Denied  []string // device files that the job may not open
}

// Device is a generic resource that is allocated by index.
type Device struct {
	Name  string   // GRES name, such as "gpu"
	Index int      // among the node's devices of that name
	UUID  string   // "" if unknown
	Files []string // such as /dev/nvidia0; empty if unknown
}

// Cache locates the user's part of the caches.
type Cache struct {
	Dir            string // the user's directory in the node's cache; see cache.Open
	MaxBytes       int64  // size of the node's cache
	SharedDir      string // the cluster's shared cache directory, or ""
	SharedMaxBytes int64  // for each user
}

// ReadSpec reads the Spec in a container's directory.
func ReadSpec(dir string) (*Spec, error) {
	data, err := os.ReadFile(filepath.Join(dir, SpecFile))
	if err != nil {
		return nil, fmt.Errorf("read container specification: %w", err)
	}
	spec := new(Spec)
	if err := json.Unmarshal(data, spec); err != nil {
		return nil, fmt.Errorf("decode container specification in %s: %w", dir, err)
	}
	return spec, nil
}

// NoticeMark begins a line for the user that StopCommand writes to noded, before any reason for its failure.
const NoticeMark = "\x00"
