package transfer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/english"
	"muster/internal/retry"
	"muster/job"
	"muster/noded/data/cache/dataset"
)

var (
	errNoRclone = errors.New("rclone is not installed on this node: add it to the job's PATH, or ask an administrator to install it")
	errNoRemote = errors.New("your rclone configuration has no such remote")
	errNoObject = errors.New("there is no object with this name or prefix")
)

// rclone is the engine for buckets and the user's remotes. It runs with the job's environment, so it finds the same
// credentials as in the job's script.
type rclone struct {
	path   string
	env    map[string]string
	warn   func(text string)
	keeper *keeper // nil if no other results of the submission can be in the way
}

// unsafeSettings match the variables that would make rclone skip files, follow links, log secrets or change its output.
var unsafeSettings = regexp.MustCompile(`^RCLONE_(DRY_RUN|INTERACTIVE|M(AX|IN)_(AGE|SIZE|DEPTH)|(METADATA_)?(EXCLUDE|INCLUDE|FILTER).*|FILES_FROM.*|` +
	`HASH_FILTER|IGNORE_EXISTING|UPDATE|SIZE_ONLY|COMPARE_DEST|(LOCAL_|SKIP_)?LINKS|DUMP.*|LOG.*|SYSLOG|VERBOSE|QUIET|PROGRESS|STATS.*|RC|RC_.*)$`)

// findRclone looks for rclone in the job's PATH, and then in that of this process.
func findRclone(jobEnv []string, warn func(string)) (*rclone, error) {
	r := &rclone{env: map[string]string{}, warn: warn}
	for _, entry := range slices.Concat(os.Environ(), jobEnv) {
		if name, value, ok := strings.Cut(entry, "="); ok && !unsafeSettings.MatchString(name) {
			r.env[name] = value
		}
	}
	for _, dir := range filepath.SplitList(r.env["PATH"] + ":" + os.Getenv("PATH")) {
		if path, err := exec.LookPath(filepath.Join(dir, "rclone")); err == nil && filepath.IsAbs(dir) {
			r.path = path
			return r, nil
		}
	}
	return nil, errNoRclone
}

// command returns an rclone command with the settings for a remote source or destination.
func (r *rclone) command(ctx context.Context, remote string, args ...string) *exec.Cmd {
	defaults := map[string]string{
		"RCLONE_ASK_PASSWORD":       "false",
		"RCLONE_S3_NO_CHECK_BUCKET": "true", // a mistyped bucket is an error, not a new bucket
	}
	if strings.HasPrefix(remote, job.S3Scheme) { // see AWS SDKs and Tools Reference Guide, Environment variables
		endpoint := cmp.Or(r.env["RCLONE_S3_ENDPOINT"], r.env["AWS_ENDPOINT_URL_S3"], r.env["AWS_ENDPOINT_URL"])
		defaults["RCLONE_S3_ENV_AUTH"] = "true"
		defaults["RCLONE_S3_ENDPOINT"] = endpoint
		defaults["RCLONE_S3_REGION"] = cmp.Or(r.env["AWS_REGION"], r.env["AWS_DEFAULT_REGION"])
		defaults["RCLONE_S3_PROVIDER"] = "AWS"
		if endpoint != "" {
			defaults["RCLONE_S3_PROVIDER"] = "Other"
		}
	}
	cmd := exec.CommandContext(ctx, r.path, append([]string{"--use-json-log"}, args...)...)
	for name, value := range defaults {
		if value != "" {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	for name, value := range r.env { // a later entry wins
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.WaitDelay = time.Second // leftover children may hold the pipes open
	return cmd
}

// rclonePath returns a source or destination in rclone's syntax.
func rclonePath(p string) string {
	if rest, ok := strings.CutPrefix(p, job.S3Scheme); ok {
		return ":s3:" + rest
	}
	return p
}

// logRecord is a line of rclone's log.
type logRecord struct {
	Level  string
	Msg    string
	Object string
	Stats  *struct{ Bytes, TotalBytes int64 }
}

// busyStatus matches the HTTP status of a throttled or overloaded S3 server in rclone's log. There is no other sign of
// that: rclone has the same exit code for a wrong password, and calls a missing bucket temporary.
var busyStatus = regexp.MustCompile(`(?i)status ?code: (408|429|50[0234])\b`)

// run runs a command and returns the first error that it has logged, which names the object. m may be nil.
func (r *rclone) run(cmd *exec.Cmd, m *meter) error {
	var first, other string
	cmd.Stderr = &LineWriter{Handle: func(line []byte) {
		var record logRecord
		switch err := json.Unmarshal(line, &record); {
		case err != nil:
			other = string(line)
		case record.Stats != nil && m != nil:
			m.done.Store(record.Stats.Bytes)
			m.total.Store(max(m.total.Load(), record.Stats.TotalBytes)) // it leaves out files that have failed
		case record.Level != "error":
			other = record.Msg
		case first == "":
			first = strings.TrimPrefix(record.Object+": "+record.Msg, ": ")
			r.warn(r.redact(first))
		}
	}}
	err := cmd.Run()
	if cmd.ProcessState != nil && cmd.ProcessState.Success() {
		return nil
	}
	if text := cmp.Or(first, other); text != "" && cmd.ProcessState.ExitCode() > 0 {
		err := fmt.Errorf("rclone: %s", r.redact(text))
		if busyStatus.MatchString(text) {
			return &retry.TransientError{Err: err}
		}
		return err
	}
	return fmt.Errorf("rclone: %w", describeKill(cmd.ProcessState, err))
}

var (
	secretName = regexp.MustCompile(`SECRET|PASS|TOKEN|KEY|SAS_URL`)
	urlSecrets = regexp.MustCompile(`(https?://)(?:[^/@\s]*@)?([^\s?"]*)(?:\?[^\s"]*)?`)
)

// redact removes from a message the credentials of the job's environment, and those that URLs can carry.
func (r *rclone) redact(text string) string {
	const minSecretBytes = 6 // a shorter value is a switch
	for name, value := range r.env {
		if len(value) >= minSecretBytes && secretName.MatchString(name) {
			text = strings.ReplaceAll(text, value, "[redacted]")
		}
	}
	return english.Truncate(urlSecrets.ReplaceAllString(strings.TrimSpace(text), "$1$2"), maxErrorBytes)
}

// output runs a command that prints little.
func (r *rclone) output(cmd *exec.Cmd) (string, error) {
	var out strings.Builder
	cmd.Stdout = &out
	err := r.run(cmd, nil)
	return out.String(), err
}

// checkRemote returns errNoRemote unless the user has configured a remote.
func (r *rclone) checkRemote(ctx context.Context, name string) error {
	list, err := r.output(r.command(ctx, "", "listremotes"))
	for remote := range strings.Lines(list) {
		if strings.EqualFold(strings.TrimSpace(remote), name+":") { // names in variables have no case
			return nil
		}
	}
	return cmp.Or(err, fmt.Errorf("%w as %q; see rclone listremotes", errNoRemote, name))
}

func (r *rclone) copyCommand(ctx context.Context, verb, remote, from, to string) *exec.Cmd {
	return r.command(ctx, remote, verb, "--stats=500ms", "--stats-log-level=NOTICE", "--", from, to)
}

func (r *rclone) fetch(ctx context.Context, source, dir string, m *meter) error {
	to := filepath.Join(dir, job.StagedName(source))
	if err := r.run(r.copyCommand(ctx, "copyto", source, rclonePath(source), to), m); err != nil {
		return err
	}
	if _, err := os.Lstat(to); err != nil { // in a bucket, a mistyped prefix is just empty
		return errNoObject
	}
	return restoreLinks(to)
}

// linkSuffix ends the name of an object that holds the target of a symbolic link.
const linkSuffix = ".rclonelink"

// restoreLinks turns the downloaded link objects below dir into links. rclone could do that itself, but it would then
// write later objects through the links, so that a bucket could overwrite any of the user's files.
func restoreLinks(dir string) error {
	return filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		link, isLink := strings.CutSuffix(name, linkSuffix)
		if err != nil || !isLink || !d.Type().IsRegular() || name == dir {
			return err
		}
		if info, err := d.Info(); err != nil || info.Size() >= unix.PathMax {
			return err
		}
		target, err := os.ReadFile(name)
		if err == nil && !descends(string(target)) {
			return nil // the link would be trusted as the user's own
		}
		if err == nil {
			err = os.Symlink(string(target), link)
		}
		if err != nil {
			return err
		}
		return os.Remove(name)
	})
}

// save copies a file, or the contents of a directory, below a prefix.
func (r *rclone) save(ctx context.Context, result, destination string, m *meter) error {
	if r.keeper != nil {
		return r.saveShared(ctx, result, destination, m)
	}
	return r.upload(ctx, result, destination, m)
}

// keepLinks makes rclone copy the links of a file system, which it would skip.
const keepLinks = "RCLONE_LOCAL_LINKS=true"

// asPrefix returns a remote path to which a name can be appended.
func asPrefix(p string) string {
	if strings.HasSuffix(p, ":") || strings.HasSuffix(p, "/") {
		return p
	}
	return p + "/"
}

// upload is save without regard for existing objects.
func (r *rclone) upload(ctx context.Context, result, destination string, m *meter) error {
	from, err := filepath.EvalSymlinks(result)
	if err != nil {
		return err
	}
	to := rclonePath(destination)
	if isDir(from) {
		cmd := r.copyCommand(ctx, "copy", destination, from, to)
		cmd.Env = append(cmd.Env, keepLinks)
		return r.run(cmd, m)
	}
	return r.run(r.copyCommand(ctx, "copyto", destination, from, asPrefix(to)+filepath.Base(result)), m)
}

// summarize lists a source. The summary covers the names, sizes and times of its objects, and their hashes where the
// server stores them.
func (r *rclone) summarize(ctx context.Context, source string) (*dataset.Summary, error) {
	args := []string{"lsjson", "--recursive", "--files-only", "--no-mimetype", "--use-server-modtime"}
	hasHashes, err := r.storesHashes(ctx, source)
	if err != nil {
		return nil, err
	}
	if hasHashes {
		args = append(args, "--hash")
	}
	cmd := r.command(ctx, source, append(args, "--", rclonePath(source))...)
	in, out := io.Pipe()
	cmd.Stdout = out
	go func() { out.CloseWithError(r.run(cmd, nil)) }()
	defer in.Close()
	return summarizeListing(in)
}

// storesHashes reports whether hashes can be listed without reading the objects.
func (r *rclone) storesHashes(ctx context.Context, source string) (bool, error) {
	if strings.HasPrefix(source, job.S3Scheme) {
		return true, nil
	}
	remote, _, _ := job.SplitRemote(source)
	text, err := r.output(r.command(ctx, source, "backend", "features", "--", remote+":"))
	if err != nil {
		return false, err
	}
	var backend struct{ Features struct{ SlowHash bool } }
	if err := json.Unmarshal([]byte(text), &backend); err != nil {
		return false, fmt.Errorf("decode the features of rclone's remote %q: %w", remote, err)
	}
	return !backend.Features.SlowHash, nil
}

// summarizeListing reads the output of rclone lsjson, whose order varies.
func summarizeListing(listing io.Reader) (*dataset.Summary, error) {
	var digest [sha256.Size]byte
	var bytes, objects int64
	decoder := json.NewDecoder(listing)
	_, err := decoder.Token()
	for ; err == nil && decoder.More(); objects++ {
		var object struct {
			Path, ModTime string
			Size          int64
			Hashes        map[string]string
		}
		err = decoder.Decode(&object)
		bytes += max(object.Size, 0)
		for i, b := range sha256.Sum256(fmt.Appendf(nil, "%q %s %d %s", object.Path, object.ModTime, object.Size, object.Hashes)) {
			digest[i] ^= b
		}
	}
	if _, failure := io.Copy(io.Discard, listing); failure != nil { // the listing may be incomplete
		return nil, failure
	}
	if err != nil {
		return nil, fmt.Errorf("decode rclone's listing: %w", err)
	}
	if objects == 0 {
		return nil, errNoObject
	}
	return &dataset.Summary{Digest: hex.EncodeToString(digest[:]), Bytes: bytes}, nil
}
