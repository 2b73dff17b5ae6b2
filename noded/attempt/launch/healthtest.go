package launch

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/gres"
	"muster/health"
	"muster/internal/english"
	"muster/internal/owneddir"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/hook"
	"muster/slurm"
)

const (
	// testOutputName is the file in the job directory that receives the output of a health test, so
	// that tests need no shared file system.
	testOutputName = "health-test.out"
	// testLogDir is the directory in the data directory that keeps the output of each test's latest run.
	testLogDir = "health-tests"
	// maxTestLog is how many bytes are kept from the end of a test's output.
	maxTestLog = 256 << 10
)

// withTestPath adds a PATH to the environment of a health test. It includes the directory of
// Muster's programs, because a test on a pair of nodes needs srun.
func (p *Preparer) withTestPath(env []byte) []byte {
	const system = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	return slurm.JoinEnvironment(env, "PATH="+filepath.Dir(p.cfg.Shepherd)+":"+system)
}

// createTestOutput creates the output file of a health test, whose user cannot create files in the job
// directory.
func (p *Preparer) createTestOutput(l *pb.Launch) error {
	dir, err := owneddir.Open(p.cfg.Spool.JobDir(hook.KeyOf(l.Attempt)))
	if err != nil {
		return err
	}
	defer dir.Close()
	return owneddir.CreateFileFor(dir, testOutputName, nil, 0o600, l.Uid, l.Gid)
}

// CollectTestOutput saves the output of an attempt that ran a health test, and returns its last
// line. It returns "" for any other attempt.
func (p *Preparer) CollectTestOutput(l *pb.Launch) string {
	var req job.Request
	if !l.Batch || wire.Decode(l.GetInfo().GetRequest(), &req) != nil || req.HealthTest == nil {
		return ""
	}
	output, err := readTail(filepath.Join(p.cfg.Spool.JobDir(hook.KeyOf(l.Attempt)), testOutputName), l.Uid, maxTestLog)
	if err != nil {
		p.cfg.Log.Warn("failed to read the output of a health test", "job", l.Attempt.Job, "err", err)
		return ""
	}
	dir := filepath.Join(p.cfg.DataDir, testLogDir)
	name := filepath.Join(dir, filepath.Base(req.HealthTest.Name)+".out")
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(name, output, 0o600)); err != nil {
		p.cfg.Log.Warn("failed to save the output of a health test", "job", l.Attempt.Job, "err", err)
	}
	return lastLine(string(output))
}

// readTail returns up to limit bytes from the end of a regular file that uid owns.
func readTail(name string, uid uint32, limit int64) ([]byte, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return nil, fmt.Errorf("stat %s: %w", name, err)
	}
	isForeign := os.Geteuid() == 0 && st.Uid != uid
	if st.Mode&unix.S_IFMT != unix.S_IFREG || isForeign {
		return nil, fmt.Errorf("%s is not a regular file of the job's user", name)
	}
	return io.ReadAll(io.NewSectionReader(f, max(0, st.Size-limit), limit))
}

// lastLine returns the last line of text that is not blank, with spaces for control characters.
func lastLine(text string) string {
	text = strings.TrimSpace(text)
	line := text[strings.LastIndexAny(text, "\r\n")+1:]
	return strings.TrimSpace(english.Printable(line))
}

// TestGroups returns the groups that a job gets besides its user's; see health.BuiltinUser.
func (p *Preparer) TestGroups(l *pb.Launch) []uint32 {
	var req job.Request
	if l.User != health.BuiltinUser || wire.Decode(l.GetInfo().GetRequest(), &req) != nil || req.HealthTest == nil || !health.IsBuiltinName(req.HealthTest.Name) {
		return nil
	}
	var groups []uint32
	for _, d := range p.cfg.Inventory().Devices {
		var st unix.Stat_t
		if gres.IsAccelerator(d.Name) && unix.Stat(d.File, &st) == nil && st.Gid != 0 && !slices.Contains(groups, st.Gid) {
			groups = append(groups, st.Gid)
		}
	}
	return groups
}
