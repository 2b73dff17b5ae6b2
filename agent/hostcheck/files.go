package hostcheck

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/api/identity"
	"muster/internal/owneddir"
	"muster/internal/siteprogram"
	"muster/job"
)

const renewFix = "Create a token for the host with muster token create, and run muster join --renew with it on the host."

func (p *problems) checkCertificates(dir string, now time.Time) {
	for _, name := range []string{"key.pem", "ca-key.pem"} {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && info.Mode().Perm()&0o077 != 0 {
			fix := fmt.Sprintf("Run chmod 600 %s; the daemon does not start otherwise. If the key may have been read, replace it.", path)
			p.addError(CheckCertificates, fix, "the private key %s is accessible to other users", path)
		}
	}
	cert, err := identity.ReadCertificate(dir)
	switch {
	case errors.Is(err, fs.ErrPermission): // only root and the daemons can read it
	case err != nil:
		p.addError(CheckCertificates, renewFix, "cannot read the certificate: %v", err)
	case now.Before(cert.NotBefore):
		p.addError(CheckCertificates, "Set this host's clock, which is probably behind.", "the certificate in %s is not valid before %s", dir, cert.NotBefore.Format(time.RFC3339))
	case identity.ValidityOf(cert).IsRenewalDue(job.NewTime(now)):
		*p = append(*p, DescribeExpiry(api.Expiry{Kind: api.ExpiryHost, Validity: identity.ValidityOf(cert)}, now))
	}
}

// DescribeExpiry returns the problem of a credential that is due for renewal: an error if it has
// expired, and otherwise a warning.
func DescribeExpiry(e api.Expiry, now time.Time) api.HostProblem {
	until := e.Validity.Until.Std()
	p := api.HostProblem{Check: CheckExpiry, IsError: now.After(until)}
	subject := string(e.Kind)
	switch e.Kind {
	case api.ExpiryCA:
		subject = "the certificate of the cluster's CA"
		p.Fix = `Replace the CA; see "Certificate authority" in docs/admin/compromised-keys.md.`
	case api.ExpiryHost:
		subject = "the host's certificate"
		p.Fix = renewFix
	case api.ExpiryWeb:
		subject = "the HTTPS certificate of the web interface"
		p.Fix = "Renew the certificate and key that [web] in cluster.toml names. No restart is needed."
	case api.ExpiryGateway:
		subject = "the HTTPS certificate of the gateway"
		p.Fix = "Renew the certificate and key that [gateway] in cluster.toml names. No restart is needed."
	case api.ExpiryJoinToken, api.ExpiryPortalToken:
		subject = fmt.Sprintf("the token %016x", e.Token)
		p.Fix = fmt.Sprintf("Find it in muster token list. If hosts or a portal still use it, give them a new one from muster token create. Then run muster token revoke %016x.", e.Token)
		if p.IsError {
			p.Fix = "If hosts or a portal have used it, give them a new one from muster token create. This finding ends then, or after a week."
		}
	}
	verb := "expires"
	if p.IsError {
		verb = "expired"
	}
	p.Text = fmt.Sprintf("%s %s on %s", subject, verb, until.UTC().Format(time.DateOnly))
	return p
}

// Thresholds for the free space of a data directory.
const (
	criticalSpace = 100 << 20
	lowSpace      = 1 << 30
	// A controller refuses jobs at lowSpace, so it warns earlier, once its disk is also half full. The alert
	// MusterDiskSpaceLow has the same rule.
	lowControllerSpace = 5 << 30
)

func (p *problems) checkDisk(dir string, isController bool) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		p.addStatFailure(dir, err)
		return
	}
	p.judgeDisk(dir, &stat, isController)
}

func (p *problems) judgeDisk(dir string, stat *unix.Statfs_t, isController bool) {
	const fix = "Free space on that file system, or enlarge it."
	free := stat.Bavail * uint64(stat.Bsize)
	switch {
	case stat.Flags&unix.ST_RDONLY != 0:
		p.addError(CheckDisk, "Look for disk errors with dmesg, then remount the file system.", "%s is on a read-only file system", dir)
	case free < criticalSpace:
		p.addError(CheckDisk, fix, "%s has less than 100 MB free", dir)
	case stat.Files > 0 && stat.Ffree == 0:
		p.addError(CheckDisk, "Delete files on that file system.", "%s has no free inodes", dir)
	case isController && free < lowSpace && stat.Bavail < stat.Blocks/4:
		p.addError(CheckDisk, fix, "%s has less than 1 GB free, so this controller refuses new jobs", dir)
	case free < lowSpace:
		p.addWarning(CheckDisk, fix, "%s has less than 1 GB free", dir)
	case isController && free < lowControllerSpace && stat.Bavail < stat.Blocks/2:
		p.addWarning(CheckDisk, fix, "%s has less than 5 GB free", dir)
	}
	if stat.Type == unix.NFS_SUPER_MAGIC {
		p.addWarning(CheckDisk, "Move the data directory to a local disk.", "%s is on NFS", dir)
	}
}

// checkDataPath reports a data directory that users could replace or, on a compute node, in which they
// cannot run their jobs' scripts.
func (p *problems) checkDataPath(dir string, isNode bool) {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return // checkDisk reports it
	}
	const moveFix = "Move the data directory to a place that only root can write to, such as /var/lib/muster."
	exposure, err := owneddir.Inspect(dir, int(stat.Uid))
	switch {
	case err != nil:
		p.addError(CheckDisk, moveFix, "users can replace the data directory %s: %v", dir, err)
	case exposure.Shared != "":
		p.addWarning(CheckDisk, moveFix, "the data directory is below %s, which users can write to", exposure.Shared)
	}
	if !isNode {
		return
	}
	if exposure.Closed != "" && stat.Uid == 0 {
		p.addWarning(CheckDisk, "Run chmod o+x "+exposure.Closed+".", "users cannot reach their jobs' scripts in %s", dir)
	}
	var mount unix.Statfs_t
	if unix.Statfs(dir, &mount) == nil && mount.Flags&unix.ST_NOEXEC != 0 {
		p.addError(CheckDisk, "Remount the file system with exec, or move the data directory.", "%s is mounted noexec, so batch scripts cannot run", dir)
	}
}

// checkProgram reports a program that is missing or not executable. Its path may be a glob pattern.
func (p *problems) checkProgram(program api.SiteProgram) {
	fix := fmt.Sprintf("Install the program with mode 755, or change %s in cluster.toml.", program.Key)
	paths, err := siteprogram.Expand([]string{program.Path})
	switch {
	case err != nil && program.Loss != "":
		p.addWarning(CheckPrograms, fix, "%s, because %s is missing", program.Loss, program.Path)
	case err != nil:
		p.addError(CheckPrograms, fix, "%s: %v", program.Key, err)
	}
	for _, path := range paths {
		if err := siteprogram.CheckExecutable(path); err != nil {
			p.addError(CheckPrograms, fix, "%s: %v", program.Key, err)
		}
	}
}

// addStatFailure reports a data directory that cannot be examined. The daemon creates a missing one, and checks for itself
// one that the caller may not read.
func (p *problems) addStatFailure(dir string, err error) {
	if !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EACCES) {
		p.addError(CheckDisk, "Look for a failed disk with dmesg.", "the data directory %s could not be checked: %v", dir, err)
	}
}
