package conf

import (
	"path/filepath"
	"strings"
)

// checkScratch validates the [scratch] table.
func (b *builder) checkScratch() {
	s := b.schema.Cluster.Scratch
	for i, dir := range s.Private {
		if !isCleanSubdir(dir) || isWithin(dir, "/proc") {
			b.fail("scratch.private", "private: %s: want an absolute directory on the nodes, such as /tmp", describe(dir))
		}
		for _, other := range s.Private[:i] {
			if isWithin(dir, other) || isWithin(other, dir) {
				b.fail("scratch.private", "private: %s and %s are nested; list only one of them", other, dir)
			}
		}
	}
	if len(s.Copy) > 0 && !filepath.IsAbs(s.Copy[0]) {
		b.fail("scratch.copy", "copy: %s: want the absolute path of a program", describe(s.Copy[0]))
	}
	if s.Base != "" {
		b.checkScratchBase("scratch", "base", s.Base)
	}
}

// checkScratchBase validates the directory in which nodes create job scratch directories.
func (b *builder) checkScratchBase(path, key, dir string) {
	if !isCleanSubdir(dir) {
		b.fail(path+"."+key, "%s: %s: want a directory on a local disk of the nodes", key, describe(dir))
	}
	for _, p := range b.schema.Cluster.Scratch.Private {
		if dir == p {
			b.fail(path+"."+key, "%s: %s is also a private directory of jobs; use a subdirectory of it", key, dir)
		}
	}
}

// isCleanSubdir reports whether dir is a clean absolute path other than the root.
func isCleanSubdir(dir string) bool {
	return filepath.IsAbs(dir) && filepath.Clean(dir) == dir && dir != "/"
}

// isWithin reports whether dir is other or one of its descendants.
func isWithin(dir, other string) bool { return strings.HasPrefix(dir+"/", other+"/") }

// hasOwnScratch reports whether a [[node]] table has a scratch directory of its own.
func hasOwnScratch(n nodeTable) bool { return n.Scratch != "" && n.Scratch != "none" }
