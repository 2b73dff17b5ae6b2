package job

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Limits of container options.
const (
	MaxContainerName   = 128 // bytes
	MaxContainerMounts = 256
	// MaxImagePins is the number of distinct image tags that one job may use.
	MaxImagePins = 64

	maxContainerPath   = 4096
	maxContainerBytes  = 64 << 10 // all strings of a Container together
	maxImageReference  = 512
	maxContainerEnv    = 2048
	maxMountFlags      = 32
	reasonInvalidText  = "is longer than 4096 bytes or contains a line break or NUL byte"
	mountSyntaxExample = "want SRC[:DST[:FLAGS]], such as /data:/data:ro"
)

// mountFlags lists the flags that every kind of mount accepts.
var mountFlags = []string{
	"ro", "rw", "nosuid", "nodev", "noexec", "suid", "dev", "exec", "noatime", "nodiratime", "relatime",
	"bind", "rbind", "private", "rprivate", "slave", "rslave", "shared", "rshared", "unbindable", "runbindable",
	"nofail", "silent", "x-create=auto", "x-create=dir", "x-create=file", "x-detach",
}

// Source returns the bundle or the image of c. It returns "" if c is nil or has only a name.
func (c *Container) Source() string {
	if c == nil {
		return ""
	}
	return cmp.Or(c.Bundle, c.Image)
}

// ForSteps returns the options that a step inherits from a batch script or another step that runs in
// c, or nil if there are none. Saving and creating apply only to the container for which they were
// requested, and as in Slurm a bundle is not inherited.
func (c *Container) ForSteps() *Container {
	if c == nil || c.Bundle != "" {
		return nil
	}
	inherited := *c
	inherited.Save = ""
	if inherited.NameMode == NameCreate {
		inherited.NameMode = NameAuto
	}
	return &inherited
}

// Validate checks that the options are complete, consistent and bounded in size. The error names the
// option at fault. A nil Container is valid.
func (c *Container) Validate() error {
	if c == nil {
		return nil
	}
	size := 0
	for _, field := range []struct{ option, value string }{
		{"container", c.Bundle}, {"container-image", c.Image}, {"container-workdir", c.WorkDir}, {"container-save", c.Save},
	} {
		if !isValidText(field.value) {
			return fmt.Errorf("--%s: the value %s", field.option, reasonInvalidText)
		}
		size += len(field.value)
	}
	_, hasPassword := RedactImagePassword(c.Image)
	switch {
	case c.Bundle != "":
		return c.validateBundle()
	case hasPassword:
		return errors.New("--container-image: the reference contains a password, which other users could read: " +
			"put it in ~/.config/enroot/.credentials, or use docker login")
	case c.Image == "" && c.Name == "":
		return errors.New("container options need --container-image or --container-name")
	case strings.HasPrefix(c.Image, "."):
		return fmt.Errorf("--container-image: %q is not an absolute path", c.Image)
	case c.Save != "" && (!path.IsAbs(c.Save) || strings.HasSuffix(c.Save, "/")):
		return fmt.Errorf("--container-save: %q is not the absolute path of a file", c.Save)
	case max(c.MountHome, c.RemapRoot, c.Entrypoint, c.Writable) > max(Yes, No):
		return errors.New("a container option has an unknown value")
	case len(c.Mounts) > MaxContainerMounts:
		return fmt.Errorf("--container-mounts: more than %d mounts; mount a common parent directory", MaxContainerMounts)
	case len(c.Env) > maxContainerEnv:
		return fmt.Errorf("--container-env: more than %d variables", maxContainerEnv)
	}
	if err := c.validateName(); err != nil {
		return fmt.Errorf("--container-name: %w", err)
	}
	for _, m := range c.Mounts {
		if err := m.Validate(); err != nil {
			return fmt.Errorf("--container-mounts: %w", err)
		}
		size += len(m.Source) + len(m.Target) + len(strings.Join(m.Flags, "+"))
	}
	for _, name := range c.Env {
		if name == "" || strings.Contains(name, "=") || !isValidText(name) {
			return fmt.Errorf("--container-env: %.80q is not a variable name", name)
		}
		size += len(name)
	}
	if size > maxContainerBytes {
		return fmt.Errorf("the container options are longer than %d bytes in total", maxContainerBytes)
	}
	return nil
}

// imageParts splits a reference into its scheme, the rest and its digest. It matches any text.
var imageParts = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)^([a-z][a-z-]*://)?(.*?)(@sha\d+:[^@/#]*)?$`)
})

// RedactImagePassword reports whether image has the unsupported form [SCHEME://]USER:PASSWORD@REGISTRY...,
// and returns it with the password hidden. A path has no password.
func RedactImagePassword(image string) (redacted string, found bool) {
	parts := imageParts().FindStringSubmatch(image)
	scheme, rest, digest := parts[1], parts[2], parts[3]
	colon := strings.IndexByte(rest, ':')
	at := strings.LastIndexByte(rest, '@')
	if colon < 0 || at < colon || strings.IndexAny(image, "./") == 0 {
		return image, false
	}
	return scheme + rest[:colon] + ":xxxxx" + rest[at:] + digest, true
}

func (c *Container) validateBundle() error {
	hasText := c.Image != "" || c.WorkDir != "" || c.Name != "" || c.Save != "" || len(c.Mounts) > 0 || len(c.Env) > 0
	hasChoice := c.NameMode != NameAuto || max(c.MountHome, c.RemapRoot, c.Entrypoint, c.Writable) != Default
	hasSwitch := c.EntrypointLog || c.UnshareNet || c.UnshareIPC || c.UnshareUTS
	if hasText || hasChoice || hasSwitch {
		return errors.New("--container excludes --container-image and the other container options: configure the bundle in its config.json")
	}
	if !path.IsAbs(c.Bundle) {
		return fmt.Errorf("--container: %q is not an absolute path", c.Bundle)
	}
	return nil
}

func (c *Container) validateName() error {
	isPath := c.Name == "." || c.Name == ".." || strings.ContainsAny(c.Name, "/\x00\n")
	switch {
	case len(c.Name) > MaxContainerName:
		return fmt.Errorf("the name is longer than %d bytes", MaxContainerName)
	case isPath:
		return fmt.Errorf("%q is not a valid name: want a single path element", c.Name)
	case c.NameMode > NameNoExec, c.NameMode != NameAuto && c.Name == "":
		return errors.New("want NAME[:auto|create|exec|no_exec]")
	case c.NameMode == NameCreate && c.Image == "":
		return fmt.Errorf("creating the container %s needs --container-image", c.Name)
	}
	return nil
}

func isValidText(text string) bool {
	return len(text) <= maxContainerPath && !strings.ContainsAny(text, "\x00\n")
}

// ParseContainerMount parses and validates one entry of --container-mounts: SRC[:DST[:FLAGS]], with the
// flags joined by "+". As in pyxis, a relative path starts with a dot. A relative source is below dir,
// and is an error if dir is ""; a relative target is below the container's root. DST defaults to the
// source as it is written, or to its absolute path if that would not be below the root, as for "." and "../data".
func ParseContainerMount(entry, dir string) (ContainerMount, error) {
	source, rest, hasTarget := strings.Cut(entry, ":")
	target, flags, _ := strings.Cut(rest, ":")
	if source == "" || hasTarget && target == "" {
		return ContainerMount{}, fmt.Errorf("%.80q: %s", entry, mountSyntaxExample)
	}
	if !hasTarget {
		target = source
	}
	if strings.HasPrefix(source, ".") && dir != "" {
		first, _, _ := strings.Cut(path.Clean(source), "/")
		source = path.Join(dir, source)
		if !hasTarget && (first == "." || first == "..") {
			target = source
		}
	}
	if strings.IndexAny(target, "./") == 0 {
		belowRoot := path.Clean("./" + target)
		if belowRoot == ".." || strings.HasPrefix(belowRoot, "../") {
			return ContainerMount{}, fmt.Errorf("the target %.80q is outside the container's root directory", target)
		}
		target = path.Join("/", belowRoot)
	}
	m := ContainerMount{Source: source, Target: target}
	if flags != "" {
		m.Flags = strings.Split(flags, "+")
	}
	return m, m.Validate()
}

// Validate checks the paths and flags of a mount.
func (m ContainerMount) Validate() error {
	switch {
	case !isValidText(m.Source) || !isValidText(m.Target):
		return errors.New("a path " + reasonInvalidText)
	case !path.IsAbs(m.Source) && m.Source != MountTmpfs && m.Source != MountDetach:
		return fmt.Errorf("invalid source %.80q: want a path that starts with / or ./, %s or %s", m.Source, MountTmpfs, MountDetach)
	case !path.IsAbs(m.Target) || path.Clean(m.Target) != m.Target || m.Target == "/":
		return fmt.Errorf("invalid target %.80q: want a path below /", m.Target)
	case len(m.Flags) > maxMountFlags:
		return fmt.Errorf("%s: more than %d flags", m.Target, maxMountFlags)
	}
	for _, flag := range m.Flags {
		if !IsMountFlag(m.Source, flag) {
			return fmt.Errorf("%s: unknown flag %.80q: join flags such as ro and rprivate with +", m.Target, flag)
		}
	}
	return nil
}

// IsMountFlag reports whether a mount of source, as in ContainerMount.Source, accepts flag.
func IsMountFlag(source, flag string) bool {
	return slices.Contains(mountFlags, flag) || source == MountTmpfs && isMountOption(flag)
}

// isMountOption reports whether flag is one file system option of the form NAME=value.
func isMountOption(flag string) bool {
	name, value, _ := strings.Cut(flag, "=")
	return name != "" && name != "x-create" && value != "" && !strings.Contains(flag, ",") && isValidText(flag)
}

// Validate checks that the reference is bounded and printable, and that the digest is a SHA-256 or
// SHA-512 digest.
func (p ImagePin) Validate() error {
	isUnprintable := func(r rune) bool { return r <= ' ' || r > '~' }
	if p.Reference == "" || len(p.Reference) > maxImageReference || strings.ContainsFunc(p.Reference, isUnprintable) {
		return fmt.Errorf("%.80q is not an image reference of at most %d bytes", p.Reference, maxImageReference)
	}
	algorithm, digits, _ := strings.Cut(p.Digest, ":")
	hasLength := algorithm == "sha256" && len(digits) == 64 || algorithm == "sha512" && len(digits) == 128
	if !hasLength || strings.Trim(digits, "0123456789abcdef") != "" {
		return fmt.Errorf("%.80q is not a sha256 or sha512 digest", p.Digest)
	}
	return nil
}

// PinnedDigest returns the digest that the job uses for an image reference, or "" if it has none.
func (j *Job) PinnedDigest(reference string) string {
	for _, p := range j.ImagePins {
		if p.Reference == reference {
			return p.Digest
		}
	}
	return ""
}
