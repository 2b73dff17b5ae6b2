package image

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/job"
)

// reference names an image in a registry.
type reference struct {
	user       string // selects credentials; may be ""
	repository name.Repository
	tag        string
	digest     string // overrides tag; may be ""
	plainHTTP  bool   // the registry may be reached without TLS
}

var (
	digestSuffix  = regexp.MustCompile(`@(sha\d+:[^@/#]*)$`)
	repositoryTag = regexp.MustCompile(`^([a-z0-9][a-z0-9._-]*(?:/[a-z0-9][a-z0-9._-]*)*)(?::(\w[\w.-]{0,127}))?$`)
)

// dockerHubHosts are the names under which references and credentials refer to Docker Hub.
var dockerHubHosts = []string{name.DefaultRegistry, "docker.io", "registry-1.docker.io", "auth.docker.io"}

// parseReference parses [docker://][USER@][REGISTRY#]IMAGE[:TAG][@DIGEST]. As in Docker, a slash may
// replace the "#" if REGISTRY is localhost or contains a dot or a port.
func parseReference(source string, insecureRegistries []string) (reference, error) {
	var ref reference
	if _, found := job.RedactImagePassword(source); found {
		return ref, fmt.Errorf("a reference cannot contain a password; put it in %s", credentialsPath())
	}
	rest := strings.TrimPrefix(source, "docker://")
	if scheme, _, ok := strings.Cut(rest, "://"); ok {
		return ref, fmt.Errorf("%s:// is not supported; name an image in a registry as REGISTRY#IMAGE:TAG, "+
			"or give the path of a squashfs file or an OCI layout", scheme)
	}
	if match := digestSuffix.FindStringSubmatch(rest); match != nil {
		if _, err := v1.NewHash(match[1]); err != nil {
			return ref, fmt.Errorf("invalid digest: %w", err)
		}
		ref.digest = match[1]
		rest = strings.TrimSuffix(rest, match[0])
	}
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		ref.user = rest[:at]
		rest = rest[at+1:]
	}
	host, rest := splitRegistry(rest)
	// Unlike in Docker, localhost is no exception: any user of a node can listen there.
	ref.plainHTTP = isListed(host, insecureRegistries)
	var options []name.Option
	if ref.plainHTTP {
		options = append(options, name.Insecure)
	}
	registry, err := name.NewRegistry(host, options...)
	match := repositoryTag.FindStringSubmatch(rest)
	if err != nil || match == nil {
		return ref, errors.New("invalid reference; use [USER@][REGISTRY#]IMAGE[:TAG][@DIGEST] with IMAGE in " +
			"lowercase, or a path that begins with / or ./")
	}
	ref.repository = registry.Repo(match[1])
	ref.tag = match[2]
	if ref.tag == "" {
		ref.tag = name.DefaultTag
	}
	return ref, nil
}

func splitRegistry(s string) (host, rest string) {
	host, rest, found := strings.Cut(s, "#")
	if !found {
		host, rest, found = strings.Cut(s, "/")
		isHost := strings.ContainsAny(host, ".:") || host == "localhost"
		if !found || !isHost {
			return name.DefaultRegistry, s
		}
	}
	rest = strings.TrimLeft(rest, "/") // scripts join a registry that ends in "#" and a path
	return canonicalRegistry(host), rest
}

func canonicalRegistry(host string) string {
	if slices.Contains(dockerHubHosts, host) {
		return name.DefaultRegistry
	}
	return host
}

// isListed reports whether a registry is in a list, with or without its port.
func isListed(registry string, list []string) bool {
	return slices.Contains(list, registry) || slices.Contains(list, stripPort(registry))
}

func stripPort(registry string) string {
	if host, _, err := net.SplitHostPort(registry); err == nil {
		return host
	}
	return registry
}

// String returns the fully qualified reference without the user.
func (r reference) String() string {
	if r.digest != "" {
		return r.repository.Name() + "@" + r.digest
	}
	return r.repository.Name() + ":" + r.tag
}

// source returns an argument for Open that selects digest with the same credentials.
func (r reference) source(digest string) string {
	source := r.repository.RegistryStr() + "#" + r.repository.RepositoryStr() + "@" + digest
	if r.user != "" {
		return r.user + "@" + source
	}
	return source
}

// sourceError adds the name of the image to err.
func sourceError(source string, err error) error {
	redacted, _ := job.RedactImagePassword(source)
	return fmt.Errorf("image %s: %w", redacted, err)
}
