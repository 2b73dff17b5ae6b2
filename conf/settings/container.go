package settings

import "muster/job"

// Containers holds the site's settings for containers. The zero value is the default.
type Containers struct {
	NoMountHome bool `wire:"1"` // the default is --no-container-mount-home
	RemapRoot   bool `wire:"2"` // the default is --container-remap-root
	ReadOnly    bool `wire:"3"` // the default is --container-readonly
	// Mounts precede the mounts of --container-mounts in every container, and have the same syntax.
	Mounts []job.ContainerMount `wire:"4"`
	// CDIDirs are the directories of CDI specifications; empty selects the standard directories.
	CDIDirs []string `wire:"5"`
	// InsecureRegistries lists the registries, as HOST[:PORT], that may be reached over plain HTTP.
	InsecureRegistries []string `wire:"6"`
	// JobScope makes named containers private to their job, and removes them when it ends.
	JobScope bool `wire:"7"`
}

// Cache configures the nodes' cache of images, named containers and datasets. The zero value is the
// default.
type Cache struct {
	Dir          string `wire:"1"` // each node uses a subdirectory with its name; "" selects the node's data directory
	SizeMB       uint64 `wire:"2"` // for each node; 0 derives the size from the file system
	SharedDir    string `wire:"3"` // holds downloaded layers for all nodes; "" disables that
	SharedSizeMB uint64 `wire:"4"` // for each user; 0 selects the size of the node's cache
}
