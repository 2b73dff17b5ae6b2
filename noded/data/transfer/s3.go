package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"muster/internal/retry"
)

// rclone takes an ETag for the MD5 sum of its object, and deletes a copy that does not match it. Under SSE-KMS and on some
// servers, ETags only look like such sums. rclone's own setting for KMS would override the bucket's key. So rclone copies
// without that check, and verify follows, which deletes nothing. An upload still carries Content-MD5, with which the
// server refuses damaged data before it replaces an object.

// isS3 reports whether a source or destination is on an S3 server.
func (r *rclone) isS3(p string) bool { return r.typeOf(p) == "s3" }

// s3Copy is a copy between a local directory and a prefix.
type s3Copy struct {
	*rclone
	remote   string   // the prefix, as the user has named it
	local    string   // the directory
	names    []string // nil for all files
	filters  []string // instead of names
	isUpload bool
}

// paths returns the source and the destination.
func (c *s3Copy) paths() []string {
	if c.isUpload {
		return []string{c.local, c.remote}
	}
	return []string{c.remote, c.local}
}

// downloadFlags restore modes. The owner in an object's metadata would make the download fail.
func downloadFlags() []string {
	return []string{"--ignore-checksum", "--metadata", fmt.Sprint("--metadata-set=uid=", os.Geteuid()), fmt.Sprint("--metadata-set=gid=", os.Getegid())}
}

// uploadFlags keep rclone from deleting what it has uploaded, which another writer or a proxy can make it do by changing
// the size.
var uploadFlags = []string{"--ignore-checksum", "--ignore-size", "--s3-use-multipart-etag=false"}

// executableFlag stores a mode in the form of rclone's --metadata. That option would also publish the file's owner and
// extended attributes, and fail on those that do not fit into a header.
const executableFlag = "--header-upload=X-Amz-Meta-Mode: 100755"

// fetchS3 downloads an object or a prefix to the name to.
func (r *rclone) fetchS3(ctx context.Context, source, to string, m *meter) error {
	if err := r.download(ctx, source, to, m, downloadFlags()...); err != nil {
		return err
	}
	c := &s3Copy{rclone: r, remote: source, local: to}
	if !isDir(to) {
		cut := strings.LastIndex(source, "/") + 1
		c.remote, c.local, c.names = source[:cut], filepath.Dir(to), []string{listedName(filepath.Base(to))}
	}
	if err := r.resetModes(to); err != nil {
		return err
	}
	return c.verify(ctx, func(names []string) error {
		flags := slices.Concat([]string{"copy", "--ignore-times"}, downloadFlags())
		return errors.Join(r.run(r.commandFor(ctx, source, names, flags, c.paths()...), nil), r.resetModes(to))
	})
}

// resetModes keeps only the execute bit of the modes that came with the objects, because whoever has written to the bucket
// must not decide who can use the files.
func (r *rclone) resetModes(root string) error {
	return filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		mode := 0o666&^r.umask | 0o600
		if isExecutable(info) {
			mode = 0o777&^r.umask | 0o700
		}
		if mode == info.Mode() {
			return nil
		}
		return ignoreUnsupported(os.Chmod(name, mode))
	})
}

func isExecutable(info fs.FileInfo) bool { return info.Mode().IsRegular() && info.Mode()&0o100 != 0 }

// uploadS3 is upload for an S3 server.
func (r *rclone) uploadS3(ctx context.Context, res *result, destination string, m *meter) error {
	c := &s3Copy{rclone: r, remote: destination, local: res.path, filters: res.withoutLinkFiles(), isUpload: true}
	if res.fileName != "" {
		c.local, c.names = filepath.Dir(res.path), []string{listedName(filepath.Base(res.path))}
	}
	// put uploads executables first, and rclone then finds that they are up to date.
	put := func(names []string, m *meter, flags ...string) error {
		executables := res.executables
		if names != nil && res.fileName == "" {
			isExecutable := func(name string) bool {
				_, found := slices.BinarySearch(res.executables, name)
				return found
			}
			executables = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isExecutable(name) })
			names = slices.DeleteFunc(slices.Clone(names), isExecutable)
		}
		if len(executables) > 0 {
			err := r.copyOut(ctx, res, destination, executables, m, slices.Concat(uploadFlags, []string{"--ignore-times", executableFlag}))
			if err != nil || res.fileName != "" || names != nil && len(names) == 0 {
				return err
			}
		}
		return r.copyOut(ctx, res, destination, names, m, slices.Concat(uploadFlags, flags))
	}
	if res.fileName != "" && (res.fileName != c.names[0] || strings.HasSuffix(res.fileName, linkSuffix)) {
		// rclone cannot compare such a file with its object, so it is uploaded anew, and left to Content-MD5.
		return put(nil, m, "--ignore-times")
	}
	if err := put(nil, m); err != nil {
		return err
	}
	return c.verify(ctx, func(names []string) error { return put(names, nil, "--ignore-times") })
}

// markDirectories stores empty directories as objects whose names end with a slash, as Amazon's console does. rclone
// before 1.64 has no option for that, but it can write such a name: it reads the character U+FF0F in a local name as a slash.
func (r *rclone) markDirectories(ctx context.Context, names []string, destination string) error {
	dir, err := os.MkdirTemp(r.scratch, ".directories-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, name := range names {
		marker := filepath.Join(dir, name) + "\uff0f"
		if err := errors.Join(os.MkdirAll(filepath.Dir(marker), 0o700), os.WriteFile(marker, nil, 0o600)); err != nil {
			return err
		}
	}
	flags := slices.Concat([]string{"copy", "--no-check-dest", "--s3-no-head", "--s3-encoding=InvalidUtf8,Dot"}, uploadFlags)
	return r.run(r.commandFor(ctx, destination, nil, flags, dir, destination), nil)
}

// verify checks a finished copy, and has damaged files copied once more.
func (c *s3Copy) verify(ctx context.Context, copyAgain func(names []string) error) error {
	if isOff, _ := strconv.ParseBool(c.env["RCLONE_IGNORE_CHECKSUM"]); isOff {
		return nil
	}
	for tries := 1; ; tries++ {
		damaged, err := c.findDamaged(ctx)
		if err != nil || len(damaged) == 0 {
			return err
		}
		err = fmt.Errorf("%s was corrupted on transfer; check the network and the server", damaged[0])
		if tries == retry.MinTries {
			return err
		}
		c.warn(err.Error())
		if err := copyAgain(damaged); err != nil {
			return err
		}
	}
}

// maxRereads bounds the objects that are read again to tell damage from ETags that are no MD5 sums.
const maxRereads = 16

// findDamaged returns the files that need to be copied again.
func (c *s3Copy) findDamaged(ctx context.Context) ([]string, error) {
	report, err := c.compare(ctx, c.remote, c.names, c.filters, c.paths()...)
	if err != nil || len(report.different) == 0 {
		return nil, err
	}
	sample := report.different[:min(len(report.different), maxRereads)]
	reread, err := c.compare(ctx, c.remote, sample, []string{"--download"}, c.paths()...)
	switch {
	case err != nil && c.isUpload && ctx.Err() == nil:
		return nil, nil // the right to encrypt does not include that to decrypt, and the server has checked Content-MD5
	case err != nil:
		return nil, err
	case len(reread.different) > 0 && len(sample) < len(report.different):
		return report.different, nil
	case len(reread.different) > 0 || c.isUpload:
		return reread.different, nil
	}
	return nil, c.checkStored(ctx, sample, report.same)
}

// checkStored judges objects that have arrived as the server stores them, but do not match their ETags or sums.
func (c *s3Copy) checkStored(ctx context.Context, suspects, intact []string) error {
	for _, name := range suspects {
		h, err := c.headers(ctx, name)
		if err != nil {
			return err
		}
		var isDamaged bool
		switch {
		case h.hasSum: // a listing has only the ETag, while a named object is compared with this sum
			report, err := c.compare(ctx, c.remote, []string{name}, nil, c.paths()...)
			if err != nil {
				return err
			}
			isDamaged = len(report.different) > 0
		case !h.isEncrypted:
			if isDamaged, err = c.etagsAreSums(ctx, intact); err != nil {
				return err
			}
			if !isDamaged {
				c.log(fmt.Sprintf("warning: --stage-in: the ETag of %s is not the MD5 sum of its contents. A second download was the same, "+
					"so the server's ETags are taken to be no checksums", asPrefix(c.remote)+name))
				return nil
			}
		}
		if isDamaged {
			return fmt.Errorf("%s is corrupted on the server: it does not match its MD5 sum; upload it again, "+
				"or submit with RCLONE_IGNORE_CHECKSUM=true to use it as it is", name)
		}
		if h.isEncrypted && !h.hasSum && len(intact) == 0 {
			return nil // the whole source is encrypted
		}
	}
	return nil
}

// etagsAreSums reports whether one of the objects that have passed the comparison has done so by its ETag.
func (c *s3Copy) etagsAreSums(ctx context.Context, intact []string) (bool, error) {
	for _, name := range intact[:min(len(intact), maxRereads)] {
		h, err := c.headers(ctx, name)
		if err != nil || h.hasPlainETag && !h.hasSum {
			return err == nil, err
		}
	}
	return false, nil
}

// objectHeaders is what a server's response says about the checksums of an object.
type objectHeaders struct {
	isEncrypted  bool // in a way that makes the ETag random
	hasSum       bool // rclone has stored the MD5 sum in the metadata
	hasPlainETag bool // the ETag has the form of an MD5 sum
}

var (
	encryptedHeader = regexp.MustCompile(`(?im)^X-Amz-Server-Side-Encryption(: aws:kms|-Customer-Algorithm:)`)
	sumHeader       = regexp.MustCompile(`(?im)^X-Amz-Meta-Md5chksum:`)
	plainETagHeader = regexp.MustCompile(`(?im)^ETag: "?[0-9a-f]{32}"?\s*$`)
)

// headers examines an object. rclone shows its encryption only in a dump, which goes to no log.
func (c *s3Copy) headers(ctx context.Context, name string) (h objectHeaders, err error) {
	cmd := c.commandFor(ctx, c.remote, []string{name}, []string{"lsjson", "--recursive", "--files-only", "-vv", "--dump=headers"}, c.remote)
	err = c.runLogged(cmd, func(record *logRecord) {
		if strings.HasPrefix(record.Msg, "HTTP/") {
			h.isEncrypted = h.isEncrypted || encryptedHeader.MatchString(record.Msg)
			h.hasSum = h.hasSum || sumHeader.MatchString(record.Msg)
			h.hasPlainETag = h.hasPlainETag || plainETagHeader.MatchString(record.Msg)
		}
	})
	return h, err
}

// reportFlag makes rclone check print its verdict on each file.
const reportFlag = "--combined=-"

// comparison holds the sorted names of files that exist on both sides.
type comparison struct{ same, different []string }

// compare checks the files of a source against those of a destination. names is as for commandFor.
func (r *rclone) compare(ctx context.Context, remote string, names, flags []string, paths ...string) (*comparison, error) {
	cmd := r.commandFor(ctx, remote, names, append([]string{"check", "--one-way", reportFlag}, flags...), paths...)
	verdicts := map[string]string{}
	cmd.Stdout = &LineWriter{Handle: func(line []byte) {
		verdict, name, _ := strings.Cut(string(line), " ")
		verdicts[name] = verdict
	}}
	// rclone fails on a difference, and logs it as an error of the file. Other errors are failures to compare.
	logged := map[string]*logRecord{}
	err := r.runLogged(cmd, func(record *logRecord) {
		if record.Level == "error" && record.Object != "" {
			logged[record.Object] = record
		}
	})
	var c comparison
	isExplained := false
	for _, name := range slices.Sorted(maps.Keys(verdicts)) {
		switch verdicts[name] {
		case "=":
			c.same = append(c.same, name)
		case "*":
			c.different = append(c.different, name)
			isExplained = true
		case "+": // the source has got a new file
			isExplained = true
		default:
			if record := logged[name]; record != nil {
				return nil, r.failure(name + ": " + record.Msg)
			}
			return nil, fmt.Errorf("rclone cannot compare %s with its copy", name)
		}
	}
	if err != nil && (!isExplained || cmd.ProcessState.ExitCode() < 0) {
		return nil, err
	}
	return &c, nil
}
