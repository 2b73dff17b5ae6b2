package conf

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"muster/job"
)

func parseRegistry(registry string) (string, error) {
	if u, err := url.Parse("//" + registry); err != nil || u.Hostname() == "" || u.Host != registry {
		return "", fmt.Errorf("%q: want HOST or HOST:PORT", registry)
	}
	return registry, nil
}

// repositoryPrefix matches the leading components of a repository's name.
var repositoryPrefix = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]*(/[a-z0-9][a-z0-9._-]*)*$`)

func parseMirror(entry string) (string, error) {
	registry, mirror, _ := strings.Cut(entry, "=")
	host, prefix, hasPrefix := strings.Cut(mirror, "/")
	_, registryErr := parseRegistry(registry)
	_, hostErr := parseRegistry(host)
	if registryErr != nil || hostErr != nil || strings.Contains(entry, "*") || hasPrefix && !repositoryPrefix.MatchString(prefix) {
		return "", fmt.Errorf("%q: want REGISTRY=HOST[:PORT][/PREFIX], without a scheme or wildcards", entry)
	}
	return entry, nil
}

// checkContainers validates [containers] and [cache].
func (b *builder) checkContainers() {
	if len(b.file.Cluster.Containers.Mounts) > job.MaxContainerMounts {
		b.fail("containers.mounts", "mounts: want at most %d mounts", job.MaxContainerMounts)
	}
	s := &b.file.Cluster.Cache
	for _, private := range b.schema.Cluster.Scratch.Private {
		if isWithin(s.SharedDir, private) {
			b.fail("cache.shared_dir", "shared_dir: [scratch] makes %s private to each job; choose a directory outside it", private)
		}
	}
	if s.Dir != "" && s.Dir == s.SharedDir {
		b.fail("cache.shared_dir", "shared_dir: want a directory other than dir")
	}
	if s.SharedSizeMB != 0 && s.SharedDir == "" {
		b.fail("cache.shared_size", "shared_size needs shared_dir")
	}
}
