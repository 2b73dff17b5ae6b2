package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
)

// passwordCommandTimeout bounds a command in the credentials file.
const passwordCommandTimeout = time.Minute

// EnrootConfigDir returns the directory of the user's enroot configuration.
func EnrootConfigDir() string {
	configHome := cmp.Or(os.Getenv("XDG_CONFIG_HOME"), filepath.Join(cmp.Or(os.Getenv("HOME"), "~"), ".config"))
	return cmp.Or(os.Getenv("ENROOT_CONFIG_PATH"), filepath.Join(configHome, "enroot"))
}

// credentialsPath returns the path of enroot's credentials file.
func credentialsPath() string { return filepath.Join(EnrootConfigDir(), ".credentials") }

// findCredentials returns the user's credentials for a repository from enroot's file, or else from the
// files of Docker and Podman. It returns authn.Anonymous if there are none. Unusable credentials only
// cause a warning, because public images need none.
func findCredentials(ctx context.Context, ref reference, notify func(string)) (authn.Authenticator, error) {
	path := credentialsPath()
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		notify(fmt.Sprintf("warning: ignoring registry credentials: %v", err))
	}
	registry := ref.repository.RegistryStr()
	if entry, ok := selectLogin(parseNetrc(string(data)), registry, ref.user); ok {
		password, err := expandPassword(ctx, entry.password)
		if err == nil {
			return &authn.Basic{Username: entry.login, Password: password}, nil
		}
		notify(fmt.Sprintf("warning: cannot evaluate the password for %s in %s: %v", entry.machine, path, err))
	}
	auth, err := authn.Resolve(ctx, authn.DefaultKeychain, ref.repository)
	if err != nil {
		notify(fmt.Sprintf("warning: ignoring the Docker credentials for %s: %v", registry, err))
		auth = authn.Anonymous
	}
	if ref.user == "" {
		return auth, nil
	}
	config, err := authn.Authorization(ctx, auth)
	if err != nil || config.Username != ref.user {
		return nil, fmt.Errorf("no password for user %s; add \"machine %s login %[1]s password PASSWORD\" to %[3]s",
			ref.user, stripPort(registry), path)
	}
	return auth, nil
}

// netrcEntry is a "machine" entry of a netrc file.
type netrcEntry struct {
	machine  string
	login    string
	password string
}

// netrcField matches a comment, or a keyword and its value. As in enroot, a password that begins with
// "$" extends to the end of the line.
var netrcField = regexp.MustCompile(`#.*|(password)\s+(\$.*)|(machine|login|password)\s+("[^"\n]*"|\S+)|\S+`)

func parseNetrc(text string) []netrcEntry {
	var entries []netrcEntry
	for _, match := range netrcField.FindAllStringSubmatch(text, -1) {
		keyword := match[1] + match[3]
		value := strings.TrimSpace(match[2] + match[4])
		if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
			value = value[1 : len(value)-1]
		}
		switch {
		case keyword == "machine" || match[0] == "default":
			entries = append(entries, netrcEntry{machine: value})
		case len(entries) == 0:
		case keyword == "login":
			entries[len(entries)-1].login = value
		case keyword == "password":
			entries[len(entries)-1].password = value
		}
	}
	return entries
}

// selectLogin returns the first entry for a registry and, unless user is "", for that user. An entry
// with the registry's port takes precedence.
func selectLogin(entries []netrcEntry, registry, user string) (netrcEntry, bool) {
	machines := []string{registry, stripPort(registry)}
	if slices.Contains(dockerHubHosts, registry) {
		machines = dockerHubHosts
	}
	for _, machine := range machines {
		for _, entry := range entries {
			if entry.machine == machine && (user == "" || entry.login == user) {
				return entry, true
			}
		}
	}
	return netrcEntry{}, false
}

// expandPassword evaluates a password such as $TOKEN or $(command) with the shell. The command's error
// output is discarded because it may contain secrets.
func expandPassword(ctx context.Context, password string) (string, error) {
	if !strings.HasPrefix(password, "$") {
		return password, nil
	}
	ctx, cancel := context.WithTimeout(ctx, passwordCommandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh")
	// Other users could read the script if it were an argument.
	cmd.Stdin = strings.NewReader("{ set -f; set -- " + password + "\nprintf %s \"$*\"; } </dev/null\n")
	cmd.WaitDelay = time.Second // leftover children may hold the output pipe open
	out, err := cmd.Output()
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return "", fmt.Errorf("%w; check its shell syntax", err)
	}
	if len(out) == 0 {
		return "", errors.New("the result is empty; export the variable to the job, or check that the command works on the node")
	}
	return string(out), nil
}
