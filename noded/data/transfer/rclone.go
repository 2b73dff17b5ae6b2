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
	"maps"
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
	*reporter
	path    string
	env     map[string]string
	types   map[string]string // of the remotes that have been checked, by their names in lower case
	scratch string
	umask   fs.FileMode
	writer  string  // see Request.Writer
	keeper  *keeper // nil if no other results of the submission can be in the way
}

// unsafeSettings match the variables that would make rclone skip files, follow links, log secrets or change its output.
var unsafeSettings = regexp.MustCompile(`^RCLONE_(DRY_RUN|INTERACTIVE|M(AX|IN)_(AGE|SIZE|DEPTH)|(EXCLUDE|INCLUDE|FILTER).*|FILES_FROM.*|` +
	`METADATA.*|BACKUP_DIR|SUFFIX.*|ERROR_ON_NO_TRANSFER|HASH_FILTER|IGNORE_EXISTING|UPDATE|SIZE_ONLY|COMPARE_DEST|(LOCAL_|SKIP_)?LINKS|DUMP.*|LOG.*|SYSLOG|VERBOSE|QUIET|PROGRESS|STATS.*|RC|RC_.*)$`)

// findRclone looks for rclone in the job's PATH, and then in that of this process.
func findRclone(req *Request, reporter *reporter) (*rclone, error) {
	r := &rclone{
		reporter: reporter, env: map[string]string{}, types: map[string]string{},
		scratch: req.Scratch, umask: fs.FileMode(req.User.Umask), writer: cmp.Or(req.Writer, req.Attempt+"."+req.Node),
	}
	for _, entry := range slices.Concat(os.Environ(), req.User.Env) {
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
	// With AWS_CA_BUNDLE, rclone 1.60 refuses to use S3 at all. Its own option replaces the system's authorities, which
	// other services need, while SSL_CERT_FILE adds to those in the system's directories.
	const caBundle = "AWS_CA_BUNDLE"
	if r.isS3(remote) {
		defaults["RCLONE_CA_CERT"] = r.env[caBundle]
	} else {
		defaults["SSL_CERT_FILE"] = r.env[caBundle] // for a remote that wraps one of S3
	}
	cmd := exec.CommandContext(ctx, r.path, append([]string{"--use-json-log"}, args...)...)
	for name, value := range defaults {
		if value != "" {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	for name, value := range r.env { // a later entry wins
		if name != caBundle {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	cmd.WaitDelay = time.Second // leftover children may hold the pipes open
	return cmd
}

// commandFor returns a command on paths that is limited to the objects with the given names, unless that is nil.
func (r *rclone) commandFor(ctx context.Context, remote string, names, args []string, paths ...string) *exec.Cmd {
	args = slices.Clone(args)
	if names != nil {
		args = append(args, "--no-traverse", "--files-from-raw=-")
	}
	args = append(args, "--")
	for _, p := range paths {
		args = append(args, rclonePath(p))
	}
	cmd := r.command(ctx, remote, args...)
	if r.isSaving() {
		cmd.Env = append(cmd.Env, keepLinks)
	}
	cmd.Stdin = strings.NewReader(strings.Join(names, "\n") + "\n")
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
	if m == nil {
		m = new(meter)
	}
	before := m.done.Load()
	return r.runLogged(cmd, func(record *logRecord) {
		if record.Stats != nil {
			m.done.Store(before + record.Stats.Bytes)
			m.total.Store(max(m.total.Load(), before+record.Stats.TotalBytes)) // it leaves out files that have failed
		}
	})
}

// runLogged is run with a function that sees each line of the log. For a command that compares, errors are expected, and
// are no warnings.
func (r *rclone) runLogged(cmd *exec.Cmd, observe func(*logRecord)) error {
	var first, other string
	cmd.Stderr = &LineWriter{Handle: func(line []byte) {
		var record logRecord
		if err := json.Unmarshal(line, &record); err != nil {
			other = string(line)
			return
		}
		observe(&record)
		switch {
		case record.Stats != nil, record.Level == "debug":
		case record.Level != "error":
			other = record.Msg
		case first == "":
			first = strings.TrimPrefix(record.Object+": "+record.Msg, ": ")
			if !slices.Contains(cmd.Args, reportFlag) {
				r.warn(r.redact(first))
			}
		}
	}}
	err := cmd.Run()
	if cmd.ProcessState != nil && cmd.ProcessState.Success() {
		return nil
	}
	if text := cmp.Or(first, other); text != "" && cmd.ProcessState.ExitCode() > 0 {
		return r.failure(text)
	}
	return fmt.Errorf("rclone: %w", describeKill(cmd.ProcessState, err))
}

// failure returns the error for a message of rclone.
func (r *rclone) failure(text string) error {
	err := fmt.Errorf("rclone: %s", r.redact(text))
	if busyStatus.MatchString(text) {
		return &retry.TransientError{Err: err}
	}
	return err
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
	list, err := r.output(r.command(ctx, "", "listremotes", "--long"))
	for line := range strings.Lines(list) {
		if remote, details, _ := strings.Cut(line, ":"); strings.EqualFold(remote, name) { // names in variables have no case
			kind, _, _ := strings.Cut(strings.TrimSpace(details), " ")
			if kind == "alias" {
				target, err := r.describeRemote(ctx, name)
				if err != nil {
					return err
				}
				kind, _, _ = strings.Cut(strings.ToLower(target.String), " ")
			}
			r.types[strings.ToLower(name)] = kind
			return nil
		}
	}
	return cmp.Or(err, fmt.Errorf("%w as %q; see rclone listremotes", errNoRemote, name))
}

// progressFlags make a copy log its progress.
var progressFlags = []string{"--stats=500ms", "--stats-log-level=NOTICE"}

func (r *rclone) fetch(ctx context.Context, source, dir string, m *meter) error {
	to := filepath.Join(dir, job.StagedName(source))
	m.done.Store(0)
	var err error
	if r.isS3(source) {
		err = r.fetchS3(ctx, source, to, m)
	} else {
		err = r.download(ctx, source, to, m)
	}
	if err != nil {
		return err
	}
	return restoreLinks(to)
}

// download copies an object or a prefix to the name to.
func (r *rclone) download(ctx context.Context, source, to string, m *meter, flags ...string) error {
	cmd := r.commandFor(ctx, source, nil, slices.Concat([]string{"copyto"}, progressFlags, flags), source, to)
	if err := r.run(cmd, m); err != nil {
		return err
	}
	if info, err := os.Lstat(to); err == nil && !info.IsDir() {
		return nil
	}
	// copyto leaves out empty directories. A bucket may have one under the name of a file.
	// Some servers keep those of saveShared, which are no results.
	flags = append(slices.Clip(noFiles), "--exclude=job-[0-9]*-copies/**")
	if err := r.run(r.commandFor(ctx, source, nil, flags, source, to), nil); retry.IsTransient(err) || ctx.Err() != nil {
		return cmp.Or(err, ctx.Err())
	} else if err != nil {
		r.log(fmt.Sprintf("warning: --stage-in: empty directories of %s may be missing: %v", source, err))
	}
	if _, err := os.Lstat(to); err != nil { // in a bucket, a mistyped prefix is just empty
		return errNoObject
	}
	return nil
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
		info, err := d.Info()
		if err != nil || info.Size() == 0 || info.Size() >= unix.PathMax {
			return err
		}
		target, err := os.ReadFile(name)
		if err == nil && !descends(string(target)) {
			return nil // the link would be trusted as the user's own
		}
		// Another program, or a user who may not delete, can leave two forms of a name. The newer one gets it.
		if other, statErr := os.Lstat(link); err == nil && statErr == nil {
			if other.IsDir() && hasFiles(link) || !other.IsDir() && other.ModTime().After(info.ModTime()) {
				return nil
			}
			err = os.RemoveAll(link)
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

// hasFiles reports whether a directory may hold anything but directories. A server can keep those after their objects are gone.
func hasFiles(dir string) bool {
	return filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			return fs.ErrExist
		}
		return err
	}) != nil
}

// save copies a file, or the contents of a directory, below a prefix.
func (r *rclone) save(ctx context.Context, name, destination string, m *meter) error {
	res, err := examineResult(name)
	if err != nil {
		return err
	}
	destination = asPrefix(destination)
	m.done.Store(0)
	if r.typeOf(destination) == "local" {
		// rclone 1.60 writes a file through an earlier link of its name, into another result.
		files := &result{types: maps.Clone(res.types)}
		maps.DeleteFunc(files.types, func(_ string, form fs.FileMode) bool { return form == fs.ModeSymlink })
		r.commandFor(ctx, destination, nil, []string{"mkdir"}, destination).Run() // listing it reports any problem
		if err := r.removeOtherForms(ctx, files, destination); err != nil {
			return err
		}
	}
	if r.keeper != nil {
		err = r.saveShared(ctx, res, destination, m)
	} else {
		err = r.upload(ctx, res, destination, m)
	}
	if err != nil || len(res.types) == 0 {
		return err
	}
	if len(res.emptyDirs) > 0 {
		if err := r.saveEmptyDirs(ctx, res, destination); err != nil {
			r.notify(fmt.Sprintf("empty directories are missing from %s: %v", destination, err))
		}
	}
	if err := r.removeOtherForms(ctx, res, destination); err != nil { // the results are saved, and the user may lack the right
		r.notify(fmt.Sprintf("%s may still hold an earlier file, link or directory under the name of a result: %v", destination, err))
	}
	return ctx.Err()
}

// noFiles limits a copy to directories.
var noFiles = []string{"copy", "--create-empty-src-dirs", "--max-size=0", "--min-size=1B"}

func (r *rclone) saveEmptyDirs(ctx context.Context, res *result, destination string) error {
	if r.isS3(destination) {
		return r.markDirectories(ctx, res.emptyDirs, destination)
	}
	return r.run(r.commandFor(ctx, destination, nil, noFiles, res.path, destination), nil)
}

// keepLinks makes rclone copy the links of a file system, which it would skip.
const keepLinks = "RCLONE_LOCAL_LINKS=true"

// skipLinks overrides keepLinks, with which rclone cannot read a regular file whose name ends with linkSuffix.
const skipLinks = "RCLONE_LOCAL_LINKS=false"

// asPrefix returns a remote path to which a name can be appended.
func asPrefix(p string) string {
	if strings.HasSuffix(p, ":") || strings.HasSuffix(p, "/") {
		return p
	}
	return p + "/"
}

// upload copies a result's files and links below a prefix, without regard for existing objects.
func (r *rclone) upload(ctx context.Context, res *result, prefix string, m *meter) error {
	if len(res.linkFiles) > 0 {
		var flags []string
		if r.isS3(prefix) {
			flags = uploadFlags
		}
		cmd := r.commandFor(ctx, prefix, res.linkFiles, slices.Concat([]string{"copy", "--ignore-times"}, flags), res.path, prefix)
		cmd.Env = append(cmd.Env, skipLinks)
		if err := r.run(cmd, nil); err != nil {
			return err
		}
	}
	if r.isS3(prefix) {
		return r.uploadS3(ctx, res, prefix, m)
	}
	return r.copyOut(ctx, res, prefix, nil, m, nil)
}

// copyOut runs one copy of a result. names is as for commandFor, and applies only to a directory.
func (r *rclone) copyOut(ctx context.Context, res *result, prefix string, names []string, m *meter, flags []string) error {
	if res.fileName != "" {
		cmd := r.commandFor(ctx, prefix, nil, slices.Concat([]string{"copyto"}, progressFlags, flags), res.path, prefix+res.fileName)
		cmd.Env = append(cmd.Env, skipLinks)
		return r.run(cmd, m)
	}
	if names == nil {
		flags = slices.Concat(flags, res.withoutLinkFiles())
	}
	return r.run(r.commandFor(ctx, prefix, names, slices.Concat([]string{"copy"}, progressFlags, flags), res.path, prefix), m)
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
	backend, err := r.describeRemote(ctx, remote)
	if err != nil {
		return false, err
	}
	return !backend.Features.SlowHash, nil
}

// typeOf returns the type of the remote in a path, such as "s3" or "local".
func (r *rclone) typeOf(p string) string {
	if strings.HasPrefix(p, job.S3Scheme) {
		return "s3"
	}
	remote, _, _ := job.SplitRemote(p)
	return r.types[strings.ToLower(remote)]
}

// backend describes the storage behind a remote.
type backend struct {
	String   string // such as "S3 bucket data" or "Local file system at /data"
	Features struct{ SlowHash bool }
}

func (r *rclone) describeRemote(ctx context.Context, remote string) (*backend, error) {
	text, err := r.output(r.command(ctx, remote+":", "backend", "features", "--", remote+":"))
	if err != nil {
		return nil, err
	}
	var b backend
	if err := json.Unmarshal([]byte(text), &b); err != nil {
		return nil, fmt.Errorf("decode the features of rclone's remote %q: %w", remote, err)
	}
	return &b, nil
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
