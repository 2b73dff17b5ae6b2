package settings

import "muster/job"

// Containers holds the site's settings for containers. The zero value is the default.
type Containers struct {
	NoMountHome bool `wire:"1" toml:"containers.mount_home" type:"negated" default:"true" doc:"Whether containers have the user's home directory, unless the job says otherwise with --container-mount-home or --no-container-mount-home (ENROOT_MOUNT_HOME)."`
	RemapRoot   bool `wire:"2" toml:"containers.remap_root" default:"false" doc:"Whether the user appears as root inside containers, unless the job says otherwise with --container-remap-root or --no-container-remap-root (ENROOT_REMAP_ROOT)."`
	ReadOnly    bool `wire:"3" toml:"containers.writable" type:"negated" default:"true" doc:"Whether a container's root file system is writable, unless the job says otherwise with --container-writable or --container-readonly (ENROOT_ROOTFS_WRITABLE)."`
	JobScope    bool `wire:"7" toml:"containers.scope" default:"global" values:"global,job" doc:"How long a container of --container-name lasts: \"global\" keeps it on the node for later jobs, and \"job\" gives each job its own, which is removed when the job ends (container_scope of pyxis)."`

	Mounts             []job.ContainerMount `wire:"4" toml:"containers.mounts" type:"mount" doc:"Mounts for every container, each in the syntax of one entry of --container-mounts, such as \"/data:/data:ro\". They precede the job's own mounts."`
	CDIDirs            []string             `wire:"5" toml:"containers.cdi_dirs" type:"directory" doc:"Directories on the nodes with Container Device Interface specifications, which list the driver files of GPUs. Defaults to /etc/cdi and /var/run/cdi."`
	InsecureRegistries []string             `wire:"6" toml:"containers.insecure_registries" type:"registry" doc:"Registries, as HOST or HOST:PORT, that may be reached over plain HTTP. They also count as internal_registries."`
	InternalRegistries []string             `wire:"9,since=2" since:"2" toml:"containers.internal_registries" type:"registry" doc:"Registries, as HOST or HOST:PORT, that may redirect to a private IP address, or name a token service at one."`
	Mirrors            []string             `wire:"8" toml:"containers.mirrors" type:"mirror" doc:"Mirrors that nodes try in order before a registry, each as REGISTRY=HOST[:PORT][/PREFIX], such as \"docker.io=cache.example.com:5000\". A mirror receives no credentials."`
}

// Cache configures the nodes' cache of images, named containers and datasets. The zero value is the
// default.
type Cache struct {
	Dir          string `wire:"1" toml:"cache.dir" type:"optional directory" doc:"Directory on a local disk of the nodes. Each node creates a subdirectory with its own name. Defaults to a directory below the node's data_dir."`
	SizeMB       uint64 `wire:"2" toml:"cache.size" type:"megabytes" default:"0" doc:"Maximum size of each node's cache. The least recently used entries are evicted first. Named containers do not count. 0 selects half of the file system."`
	SharedDir    string `wire:"3" toml:"cache.shared_dir" type:"optional directory" doc:"Directory on a file system that all nodes share. It holds downloaded image layers, so that the cluster fetches each layer once for each user. If empty, each node fetches its own copy."`
	SharedSizeMB uint64 `wire:"4" toml:"cache.shared_size" type:"megabytes" default:"0" doc:"Maximum size of each user's part of shared_dir. 0 selects the size of the node's cache."`
}
