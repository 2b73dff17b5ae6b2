package opt

// notePyxis is the compatibility note of the options that Slurm gets from a plugin.
const notePyxis = "built in; Slurm needs the pyxis plugin for this option"

// appendContainerOptions appends Slurm's container options and those of the pyxis plugin.
func appendContainerOptions(table []Option) []Option {
	return append(table,
		withValue("container", 0, "BUNDLE", "run in the OCI runtime bundle in this directory",
			containerSetter("container"), "SBATCH_CONTAINER").
			differs("always uses runc, without oci.conf; salloc rejects it together with a command, which would run on the host"),
		unsupported("container-id", 0, RequiredArg, "it serves scrun, which Muster does not have; use --container-name", "SBATCH_CONTAINER_ID"),
		unsupported("container-type", 0, RequiredArg, "use --container for an OCI bundle, or --container-image", "SBATCH_CONTAINER_TYPE"),

		pyxisValue("container-image", "IMAGE", "run in this image: [USER@][REGISTRY#]IMAGE[:TAG], or the path of a squashfs file, OCI layout or directory"),
		pyxisValue("container-mounts", "LIST", "mount host paths in the container: SRC[:DST[:FLAGS]],... with flags such as ro+rprivate"),
		pyxisValue("container-workdir", "DIR", "working directory inside the container"),
		pyxisValue("container-name", "NAME", "keep the container on the node, and reuse or join it; append :create to only create it, :exec to only join it, or :no_exec to never join it"),
		pyxisValue("container-save", "FILE", "write the container's file system to this squashfs file at the end"),
		pyxisValue("container-env", "NAMES", "variables whose value in the job overrides the value in the image"),
		pyxisValue("container-unshare", "LIST", "give the container its own namespaces: any of net, ipc and uts"),
		pyxisFlag("container-mount-home", "mount the home directory in the container"),
		pyxisFlag("no-container-mount-home", "do not mount the home directory in the container"),
		pyxisFlag("container-remap-root", "appear as root inside the container, without any privilege on the host"),
		pyxisFlag("no-container-remap-root", "keep the user ID inside the container"),
		pyxisFlag("container-entrypoint", "run the image's entrypoint"),
		pyxisFlag("no-container-entrypoint", "do not run the image's entrypoint (default)"),
		pyxisFlag("container-entrypoint-log", "print the output of the entrypoint"),
		pyxisFlag("container-writable", "make the container's file system writable"),
		pyxisFlag("container-readonly", "make the container's file system read-only"),
	)
}

// pyxisValue defines an option of pyxis that requires a value. Launchers such as SkyPilot detect container support
// by the tag in the help.
func pyxisValue(name, argName, help string) Option {
	return withValue(name, 0, argName, "[pyxis] "+help, containerSetter(name)).extension().differs(notePyxis)
}

// pyxisFlag defines an option of pyxis that takes no value.
func pyxisFlag(name, help string) Option {
	o := pyxisValue(name, "", help)
	o.Arg = NoArg
	return o
}
