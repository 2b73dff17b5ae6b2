package image

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"muster/internal/shellword"
)

// enroot stores the configuration of an image in these files of the root file system.
const (
	environmentFile = "etc/environment"
	rcFile          = "etc/rc"
	volumesFile     = "etc/fstab"
)

// exactPrefix begins a comment in environmentFile with a quoted NAME=value that enroot's format cannot
// represent, such as a value with a newline.
const exactPrefix = "# muster: "

var (
	assignmentPattern = regexp.MustCompile(`^([A-Za-z_]\w*)=(?:["'](.*)["']\s*|(.*))$`)
	variablePattern   = regexp.MustCompile(`\$\{[A-Za-z_]\w*\}`)
	// workDirPattern matches the lines by which enroot's rcFile is recognized.
	workDirPattern = regexp.MustCompile(`(?m)^(?:mkdir -p .*\n)?cd "(.*)" && unset OLDPWD \|\| exit 1$`)
	volumePattern  = regexp.MustCompile(`(?m)^\$\{ENROOT_ROOTFS\}(/\S+) `)
	escapePattern  = regexp.MustCompile("\\\\([\"$`\\\\])")
	specialPattern = regexp.MustCompile("[\"$`\\\\]")
)

// rcEntrypoint runs the entrypoint of an image that enroot imported.
var rcEntrypoint = []string{"/bin/sh", "/" + rcFile}

// readEnrootConfig returns the configuration of a root directory.
func readEnrootConfig(dir string) (Config, error) {
	environment, rc, err := readEnrootFiles(dir)
	if err != nil {
		return Config{}, err
	}
	config := Config{Env: ParseEnvironment(environment)}
	if match := workDirPattern.FindStringSubmatch(rc); match != nil {
		config.WorkDir = escapePattern.ReplaceAllString(match[1], "$1")
		config.Entrypoint = slices.Clone(rcEntrypoint)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return Config{}, err
	}
	defer root.Close()
	volumes, err := readConfigFile(root, volumesFile)
	for _, match := range volumePattern.FindAllStringSubmatch(volumes, -1) {
		config.Volumes = append(config.Volumes, match[1])
	}
	return config, err
}

// formatVolumes returns the contents of volumesFile.
func formatVolumes(volumes []string) (text string) {
	for _, dir := range volumes {
		text += fmt.Sprintf("${ENROOT_ROOTFS}%s %[1]s none x-create=dir,bind,rw,nosuid,nodev\n", dir)
	}
	return text
}

// ReadEnvironment returns the variables in /etc/environment of a root directory.
func ReadEnvironment(dir string) ([]string, error) {
	environment, _, err := readEnrootFiles(dir)
	return ParseEnvironment(environment), err
}

// FormatEnvironment returns the contents of an /etc/environment that sets env.
func FormatEnvironment(env []string) string { return formatEnvironment(env, "") }

func readEnrootFiles(dir string) (environment, rc string, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return "", "", err
	}
	defer root.Close()
	environment, err = readConfigFile(root, environmentFile)
	if err != nil {
		return "", "", err
	}
	rc, err = readConfigFile(root, rcFile)
	return environment, rc, err
}

// readConfigFile returns "" for a file that is missing, is not a regular file or is outside the image.
func readConfigFile(root *os.Root, name string) (string, error) {
	file, err := requireRegular(root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0))
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EIO) {
		return "", fmt.Errorf("read the image's configuration: %w", err)
	}
	if err != nil {
		return "", nil
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxMetadataBytes+1))
	if len(data) > maxMetadataBytes {
		return "", errMetadataTooLarge
	}
	return string(data), err
}

// ParseEnvironment follows enroot: it replaces ${NAME} with the job's variable, removes quotes around a
// value and skips other lines. The last assignment to a name wins.
func ParseEnvironment(text string) []string {
	var env []string
	positions := make(map[string]int)
	for line := range strings.Lines(text) {
		variable, ok := parseAssignment(line)
		if !ok {
			continue
		}
		name := variableName(variable)
		if i, ok := positions[name]; ok {
			env[i] = variable
			continue
		}
		positions[name] = len(env)
		env = append(env, variable)
	}
	return env
}

func parseAssignment(line string) (variable string, ok bool) {
	line = strings.TrimLeft(strings.TrimSuffix(line, "\n"), " \t")
	if quoted, ok := strings.CutPrefix(line, exactPrefix); ok {
		variable, err := strconv.Unquote(quoted)
		return variable, err == nil && strings.Contains(variable, "=")
	}
	match := assignmentPattern.FindStringSubmatch(line)
	if match == nil {
		return "", false
	}
	return match[1] + "=" + ExpandVariables(match[2]+match[3]), true
}

// ExpandVariables replaces each ${NAME} with the job's variable, as enroot does in its configuration files.
func ExpandVariables(text string) string {
	return variablePattern.ReplaceAllStringFunc(text, func(reference string) string {
		return os.Getenv(strings.Trim(reference, "${}"))
	})
}

// ImportName returns the registry of a reference, and the name of the file to which enroot imports it by default.
func ImportName(source string) (registry, file string, err error) {
	ref, err := parseReference(source, nil)
	if err != nil {
		return "", "", sourceError(source, err)
	}
	registry = ref.repository.RegistryStr()
	repository := ref.repository.RepositoryStr()
	if slices.Contains(dockerHubHosts, registry) {
		repository = strings.TrimPrefix(repository, "library/")
	}
	return registry, strings.ReplaceAll(repository, "/", "+") + "+" + cmp.Or(ref.digest, ref.tag) + ".sqsh", nil
}

func variableName(variable string) string {
	name, _, _ := strings.Cut(variable, "=")
	return name
}

// formatEnvironment returns an environmentFile that sets env and keeps the other variables of the
// previous file.
func formatEnvironment(env []string, previous string) string {
	var b strings.Builder
	for line := range strings.Lines(previous) {
		variable, ok := parseAssignment(line)
		replaced := ok && slices.ContainsFunc(env, func(v string) bool { return variableName(v) == variableName(variable) })
		if !replaced {
			fmt.Fprintln(&b, strings.TrimSuffix(line, "\n"))
		}
	}
	for _, variable := range env {
		if !strings.Contains(variable, "\n") {
			fmt.Fprintln(&b, variable)
		}
		parsed, _ := parseAssignment(variable)
		if parsed != variable || variablePattern.MatchString(variable) {
			fmt.Fprintln(&b, exactPrefix+strconv.Quote(variable))
		}
	}
	return b.String()
}

// formatRC returns an rcFile for config. If the entrypoint is the previous script, only its working
// directory changes.
func formatRC(config Config, previous string) string {
	dir := specialPattern.ReplaceAllString(cmp.Or(config.WorkDir, "/"), `\$0`)
	changeDir := fmt.Sprintf("mkdir -p \"%s\" 2> /dev/null\ncd \"%[1]s\" && unset OLDPWD || exit 1", dir)
	entrypoint := config.Entrypoint
	if slices.Equal(entrypoint, rcEntrypoint) {
		if workDirPattern.MatchString(previous) {
			return workDirPattern.ReplaceAllLiteralString(previous, changeDir)
		}
		entrypoint = nil // the script must not call itself
	}
	var b strings.Builder
	b.WriteString(changeDir + "\n\n")
	if len(entrypoint) == 0 {
		b.WriteString("[ $# -gt 0 ] || set -- /bin/sh\n")
	}
	b.WriteString("exec")
	for _, arg := range entrypoint {
		b.WriteString(" " + shellword.Quote(arg))
	}
	b.WriteString(" \"$@\"\n")
	return b.String()
}
