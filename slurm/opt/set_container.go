package opt

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"muster/internal/wire"
	"muster/job"
	"muster/slurm"
)

// Values of a container option that takes no value, after opposites have been merged.
const (
	switchOn  = "1"
	switchOff = "0"
)

// containerOpposites maps each negative container option to the option that it turns off.
var containerOpposites = map[string]string{
	"no-container-mount-home": "container-mount-home",
	"no-container-remap-root": "container-remap-root",
	"no-container-entrypoint": "container-entrypoint",
	"container-readonly":      "container-writable",
}

// pyxisVariableOptions lists the options that have a PYXIS_* variable. An earlier variable takes
// precedence over its opposite.
var pyxisVariableOptions = []string{
	"container-image", "container-mounts", "container-workdir", "container-name", "container-save",
	"container-env", "container-unshare", "container-mount-home", "container-remap-root",
	"container-entrypoint", "container-entrypoint-log", "container-writable", "container-readonly",
}

// containerOptions holds the container options as text until Finish, when the working directory and
// the inherited options are known.
type containerOptions struct {
	given  map[string]string           // by option name; opposites are stored under the positive name
	inList map[string]string           // the options of the current list as spelled, by key in given
	lookup func(string) (string, bool) // the environment; nil unless ApplyEnvironment was called
}

// beginList starts a list of options, such as a command line. Within a list, repeated options
// accumulate or conflict, whereas a later list overrides an earlier list.
func (opts *containerOptions) beginList() { clear(opts.inList) }

func (opts *containerOptions) getenv(name string) (string, bool) {
	if opts.lookup == nil {
		return "", false
	}
	return opts.lookup(name)
}

func isContainerList(name string) bool {
	return name == "container-mounts" || name == "container-env" || name == "container-unshare"
}

func takesContainerValue(name string) bool {
	switch name {
	case "container", "container-image", "container-workdir", "container-name", "container-save":
		return true
	}
	return isContainerList(name)
}

// containerSwitch returns the key and value under which an option without a value is stored.
func containerSwitch(name string, on bool) (key, value string) {
	opposite, isNegative := containerOpposites[name]
	value = switchOn
	if on == isNegative {
		value = switchOff
	}
	return cmp.Or(opposite, name), value
}

// containerSetter returns the setter of a container option.
func containerSetter(name string) func(*Options, string) error {
	return func(o *Options, value string) error {
		if len(value) > maxValueLength {
			return errValueTooLong()
		}
		c := &o.container
		if c.given == nil {
			c.given = make(map[string]string)
			c.inList = make(map[string]string)
		}
		key := name
		if !takesContainerValue(name) {
			key, value = containerSwitch(name, true)
		}
		earlier, isRepeated := c.inList[key]
		switch {
		case !isRepeated || c.given[key] == value:
		case key == "container": // as with Slurm's other options, the last value wins
		case isContainerList(key):
			value = c.given[key] + "," + value
		case earlier != name:
			return &Error{Text: fmt.Sprintf("--%s and --%s are mutually exclusive", earlier, name), Code: 1}
		default:
			return &Error{Text: fmt.Sprintf("--%s is given twice with different values", name), Code: 1}
		}
		c.given[key] = value
		c.inList[key] = name
		return nil
	}
}

// checkContainer sets Job.Container. A step inherits the options of the job in srun's environment.
func (o *Options) checkContainer() error {
	// pyxis takes only names. Scripts that write NAME=value mean to set the variable as well.
	for item := range strings.SplitSeq(o.container.given["container-env"], ",") {
		if strings.Contains(item, "=") {
			o.ExtraEnv = append(o.ExtraEnv, item)
		}
	}
	text, isSet := o.container.getenv(slurm.ContainerVariable)
	currentJob, _ := o.container.getenv("SLURM_JOB_ID")
	isOtherJob := o.Step.JobID != "" && o.Step.JobID != currentJob
	if !isSet || text == "" || o.in.Program != Srun || !o.in.InJob || isOtherJob {
		return o.InheritContainer(nil)
	}
	inherited := new(job.Container)
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || wire.Decode(data, inherited) != nil {
		return &Error{Text: slurm.ContainerVariable + " is damaged: unset it and pass the container options to srun", Code: 1}
	}
	return o.InheritContainer(inherited)
}

// EncodeContainer returns the value of slurm.ContainerVariable for c.
func EncodeContainer(c *job.Container) string {
	return base64.RawURLEncoding.EncodeToString(wire.Encode(nil, c))
}

// InheritContainer sets Job.Container from the given options, the inherited options, which may be nil,
// and the PYXIS_* variables, in decreasing order of precedence. Finish calls it with the options in
// the environment.
func (o *Options) InheritContainer(inherited *job.Container) error {
	c, err := o.resolveContainer(inherited)
	if err == nil {
		err = c.Validate()
	}
	if err != nil {
		return &Error{Text: err.Error(), Code: 1}
	}
	if c != nil && o.Step.Bcast {
		o.warnOnce("warning: --bcast copies the program to the host; its directory must be mounted in the container")
	}
	o.Job.Container = c
	return nil
}

// resolveContainer merges the sources of container options. It returns nil if the tasks run on the
// host.
func (o *Options) resolveContainer(inherited *job.Container) (*job.Container, error) {
	given := maps.Clone(o.container.given)
	_, hasImage := given["container-image"]
	_, hasName := given["container-name"]
	if (hasImage || hasName) && o.set["container"] == FromEnvironment {
		delete(given, "container")
	}
	_, hasBundle := given["container"]

	dir := cmp.Or(o.Job.Batch.WorkDir, o.in.Dir)
	c := new(job.Container)
	if !hasBundle {
		if inherited != nil {
			*c = *inherited
		}
		if hasImage { // the inherited name stands for a container with the inherited image
			c.Name = ""
			c.NameMode = job.NameAuto
		}
		if err := o.applyContainerVariables(c, inherited, dir); err != nil {
			return nil, err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(given)) {
		if err := o.setContainerField(c, key, given[key], dir); err != nil {
			return nil, fmt.Errorf("--%s: %w", key, err)
		}
	}
	if c.Source() != "" || c.Name != "" {
		return c, nil
	}
	for _, key := range slices.Sorted(maps.Keys(given)) { // as with pyxis, the tasks run on the host
		if o.ReachesSteps { // for those that name an image
			o.ExtraEnv = append(o.ExtraEnv, pyxisVariable(key)+"="+given[key])
			continue
		}
		name := key
		if given[key] == switchOff && !takesContainerValue(key) {
			name = oppositeOf(key)
		}
		o.warnOnce("warning: ignoring --" + name + " because neither --container-image nor --container-name is set")
	}
	return nil, nil
}

func pyxisVariable(name string) string {
	return "PYXIS_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// oppositeOf returns the option that turns off the given one.
func oppositeOf(key string) string {
	for negative, positive := range containerOpposites { // order does not matter: each option has one opposite
		if positive == key {
			return negative
		}
	}
	return key
}

// applyContainerVariables sets the fields of c for which there is a PYXIS_* variable, unless the option was
// given or inherited.
func (o *Options) applyContainerVariables(c, inherited *job.Container, dir string) error {
	opts := &o.container
	isSet := inheritedOptions(inherited)
	for key := range opts.given {
		isSet[key] = true
	}
	for _, name := range pyxisVariableOptions {
		variable := pyxisVariable(name)
		value, ok := opts.getenv(variable)
		key := cmp.Or(containerOpposites[name], name)
		// An empty image is an error, because the program would otherwise run on the host.
		if !ok || isSet[key] || value == "" && name != "container-image" {
			continue
		}
		if !takesContainerValue(name) {
			on := slices.Contains([]string{"1", "true", "yes", "y", "on"}, strings.ToLower(value))
			off := slices.Contains([]string{"0", "false", "no", "n", "off"}, strings.ToLower(value))
			if !on && !off {
				return fmt.Errorf("%s: want 1 or 0, got %.80q", variable, value)
			}
			_, value = containerSwitch(name, on)
		}
		if err := o.setContainerField(c, key, value, dir); err != nil {
			return fmt.Errorf("%s: %w", variable, err)
		}
		isSet[key] = true
	}
	return nil
}

// inheritedOptions returns the names of the options that have a value in c, which may be nil.
func inheritedOptions(c *job.Container) map[string]bool {
	if c == nil {
		return map[string]bool{}
	}
	return map[string]bool{
		"container-image":          c.Image != "",
		"container-mounts":         len(c.Mounts) > 0,
		"container-workdir":        c.WorkDir != "",
		"container-name":           c.Name != "",
		"container-save":           true, // otherwise every step would overwrite the job's file
		"container-env":            len(c.Env) > 0,
		"container-unshare":        c.UnshareNet || c.UnshareIPC || c.UnshareUTS,
		"container-mount-home":     c.MountHome != job.Default,
		"container-remap-root":     c.RemapRoot != job.Default,
		"container-entrypoint":     c.Entrypoint != job.Default,
		"container-entrypoint-log": c.EntrypointLog,
		"container-writable":       c.Writable != job.Default,
	}
}

// setContainerField parses the value of one option into c, replacing any earlier value. Relative host
// paths are below dir.
func (o *Options) setContainerField(c *job.Container, key, value, dir string) error {
	if value == "" && key != "container-mounts" {
		return errors.New("the value is empty")
	}
	choice := job.No
	if value == switchOn {
		choice = job.Yes
	}
	switch key {
	case "container":
		c.Bundle = absolutePath(dir, value)
	case "container-image":
		c.Image = value
		if isImagePath(value) {
			c.Image = absolutePath(dir, value)
		}
	case "container-mounts":
		return o.setContainerMounts(c, value, dir)
	case "container-workdir":
		c.WorkDir = value
	case "container-name":
		return setContainerName(c, value)
	case "container-save":
		if strings.HasSuffix(value, "/") {
			return fmt.Errorf("%.80q is a directory: want the path of a squashfs file", value)
		}
		c.Save = absolutePath(dir, value)
	case "container-env":
		c.Env = nil
		for item := range strings.SplitSeq(value, ",") {
			name, _, _ := strings.Cut(item, "=")
			c.Env = append(c.Env, name)
		}
	case "container-unshare":
		return setContainerNamespaces(c, value)
	case "container-mount-home":
		c.MountHome = choice
	case "container-remap-root":
		c.RemapRoot = choice
	case "container-entrypoint":
		c.Entrypoint = choice
	case "container-entrypoint-log":
		c.EntrypointLog = choice == job.Yes
	case "container-writable":
		c.Writable = choice
	}
	return nil
}

// isImagePath reports whether image is a path instead of a registry reference. The name of a squashfs
// file counts even without a leading dot, so that a missing file is not requested from a registry.
func isImagePath(image string) bool {
	if strings.IndexAny(image, "./") == 0 {
		return true
	}
	namesRegistry := strings.Contains(image, "://") || strings.Contains(image, "#")
	extension := path.Ext(image)
	return !namesRegistry && (extension == ".sqsh" || extension == ".squashfs")
}

func absolutePath(dir, name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(dir, name)
}

// setContainerMounts parses a list of mounts. Scripts build the list from variables, so empty and
// duplicate entries are skipped.
func (o *Options) setContainerMounts(c *job.Container, list, dir string) error {
	c.Mounts = nil
	seen := map[string]bool{"": true}
	for entry := range strings.SplitSeq(list, ",") {
		if seen[entry] {
			continue
		}
		seen[entry] = true
		m, err := job.ParseContainerMount(o.dropUnknownMountFlags(entry), dir)
		if err != nil {
			return err
		}
		c.Mounts = append(c.Mounts, m)
	}
	return nil
}

// dropUnknownMountFlags removes, with a warning, the flags of an entry of --container-mounts that have no effect with
// pyxis, such as Docker's "z".
func (o *Options) dropUnknownMountFlags(entry string) string {
	fields := strings.SplitN(entry, ":", 3)
	if len(fields) < 3 || fields[0] == job.MountTmpfs {
		return entry
	}
	var known []string
	for flag := range strings.SplitSeq(fields[2], "+") {
		if job.IsMountFlag(fields[0], flag) {
			known = append(known, flag)
		} else if flag != "" {
			o.warnOnce(fmt.Sprintf("warning: --container-mounts: ignoring the unknown flag %.80q of %.80s", flag, fields[1]))
		}
	}
	return fields[0] + ":" + fields[1] + ":" + strings.Join(known, "+")
}

func setContainerName(c *job.Container, value string) error {
	modes := map[string]job.ContainerNameMode{
		"": job.NameAuto, "auto": job.NameAuto, "create": job.NameCreate, "exec": job.NameExec, "no_exec": job.NameNoExec,
	}
	name, word, _ := strings.Cut(value, ":")
	mode, ok := modes[word]
	if !ok || name == "" {
		return fmt.Errorf("%.80q: want NAME[:auto|create|exec|no_exec]", value)
	}
	c.Name = name
	c.NameMode = mode
	return nil
}

func setContainerNamespaces(c *job.Container, list string) error {
	names := strings.Split(list, ",")
	for _, name := range names {
		if name != "net" && name != "ipc" && name != "uts" {
			return fmt.Errorf("unknown namespace %.80q: want net, ipc or uts", name)
		}
	}
	c.UnshareNet = slices.Contains(names, "net")
	c.UnshareIPC = slices.Contains(names, "ipc")
	c.UnshareUTS = slices.Contains(names, "uts")
	return nil
}
