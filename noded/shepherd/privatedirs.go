package shepherd

import (
	"strings"

	"golang.org/x/sys/unix"
)

// PlaceholderMode marks root's mount points in a private directory, and the directories that lead to them.
const PlaceholderMode = unix.S_ISVTX | 0o711

// IsPlaceholder reports whether a file has been created with PlaceholderMode, and has nothing mounted on it.
func IsPlaceholder(stat unix.Statx_t) bool {
	return stat.Uid == 0 && stat.Mode&^unix.S_IFMT == PlaceholderMode && stat.Attributes&unix.STATX_ATTR_MOUNT_ROOT == 0
}

// PathsIn returns the absolute paths at or below the mounts that a script or a command line seems to name. It does not parse
// any language, so a path ends where a variable or a pattern begins.
func (ns *MountNamespace) PathsIn(text string) (paths []string) {
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return r <= ' ' || strings.ContainsRune("\"'`=:,;|&<>()[]", r) }) {
		start := strings.IndexByte(word, '/')
		if start < 0 || start > 0 && (word[0] != '-' || start > 2) { // -I/tmp/include and ${DIR:-/tmp/data} count
			continue
		}
		path := word[start:]
		if end := strings.IndexAny(path, `${}*?\`); end >= 0 {
			path = path[:end]
		}
		if ns.Covers(path) {
			paths = append(paths, path)
		}
	}
	return paths
}
