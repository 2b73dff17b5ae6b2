package cache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/conf/settings"
	"muster/internal/owneddir"
)

const (
	pinsName  = "pins"
	trashName = "trash"
	probeName = "probe"
)

// Intervals between sweeps. The Manager is active while an entry is being filled, and for activePeriod
// after a request. The idle interval only catches other programs filling the file system.
const (
	minInterval    = 100 * time.Millisecond
	activeInterval = time.Second
	activePeriod   = 30 * time.Second
	idleInterval   = 30 * time.Second
)

// location is the directory and the configured size of a node's cache.
type location struct {
	root   string
	sizeMB uint64
}

// Manager is noded's side of the cache: it creates the users' directories and enforces the size bound. Its
// methods are safe for concurrent use.
type Manager struct {
	node    string
	dataDir string
	log     *slog.Logger

	location atomic.Pointer[location] // nil until the settings are known
	wake     chan struct{}
	// sweeper holds the sweeper while no goroutine is using it.
	sweeper chan *sweeper
	stats   counters
}

// NewManager returns the Manager of a node. It touches no files until it has settings.
func NewManager(node, dataDir string, log *slog.Logger) *Manager {
	m := &Manager{
		node:    node,
		dataDir: dataDir,
		log:     log,
		wake:    make(chan struct{}, 1),
		sweeper: make(chan *sweeper, 1),
	}
	m.sweeper <- &sweeper{log: log, stats: &m.stats, maxUserEntries: maxUserEntries}
	return m
}

func (m *Manager) locate(config settings.Cache) *location {
	root := filepath.Join(m.dataDir, "cache")
	if config.Dir != "" {
		root = filepath.Join(config.Dir, m.node)
	}
	return &location{root: root, sizeMB: config.SizeMB}
}

// Configure applies the cluster's current settings. A previous directory is no longer managed.
func (m *Manager) Configure(config settings.Cache) {
	m.location.Store(m.locate(config))
	m.RequestSweep()
}

// Root returns the cache's directory, which may not exist, or "" until the settings are known.
func (m *Manager) Root() string {
	if loc := m.location.Load(); loc != nil {
		return loc.root
	}
	return ""
}

// UserPath returns the directory that UserDir creates.
func (m *Manager) UserPath(config settings.Cache, uid uint32) string {
	return filepath.Join(m.locate(config).root, strconv.FormatUint(uint64(uid), 10))
}

// UserDir creates a user's directory if necessary, and returns the arguments for Open. It also makes the
// Manager watch for new entries, so call it for each process that will fill the cache.
func (m *Manager) UserDir(config settings.Cache, uid, gid uint32) (dir string, maxBytes int64, err error) {
	loc := m.locate(config)
	dir = m.UserPath(config, uid)
	if err := loc.createUserDir(dir, uid, gid); err != nil {
		return "", 0, fmt.Errorf("create cache directory on node %s: %w; check dir in the [cache] table of cluster.toml", m.node, err)
	}
	space, err := loc.space()
	if err != nil {
		return "", 0, err
	}
	m.location.CompareAndSwap(nil, loc)
	m.RequestSweep()
	return dir, space.maxBytes, nil
}

// CreateProbeDir creates an empty directory in the cache that belongs to the daemon, for a test of the node. It
// replaces the directory of an earlier call, and the caller removes it. It fails if less than half of the file
// system's reserve is free, since few images would fit.
func (m *Manager) CreateProbeDir(config settings.Cache) (string, error) {
	loc := m.locate(config)
	dir := filepath.Join(loc.root, probeName)
	if err := loc.create(); err != nil {
		return "", err
	}
	if err := owneddir.Remove(dir); err != nil {
		return "", err
	}
	space, err := loc.space()
	if err != nil {
		return "", err
	}
	if space.isExhausted {
		return "", fmt.Errorf("the file system of %s is nearly full; free some space on it", loc.root)
	}
	return dir, os.Mkdir(dir, 0o700)
}

// AddPin creates a pin that lasts until the directory lifetimeDir is removed, even if noded restarts. A
// user's process attaches entries to the pin with Entry.Pin. Call UserDir first.
func (m *Manager) AddPin(config settings.Cache, name, lifetimeDir string) error {
	pins := filepath.Join(m.locate(config).root, pinsName)
	err := os.MkdirAll(pins, 0o700)
	if err == nil {
		err = os.Symlink(lifetimeDir, filepath.Join(pins, name))
	}
	if err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("pin cache entries on node %s: %w", m.node, err)
	}
	return nil
}

// RequestSweep asks for garbage to be removed and the size bound to be enforced soon. It does not block.
func (m *Manager) RequestSweep() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// Run sweeps the cache until ctx is canceled.
func (m *Manager) Run(ctx context.Context) {
	var activeUntil time.Time
	interval := idleInterval
	lastFailure := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
			activeUntil = time.Now().Add(activePeriod)
		case <-time.After(interval):
		}
		filling, err := m.sweep(ctx)
		if err != nil && ctx.Err() == nil && err.Error() != lastFailure {
			lastFailure = err.Error()
			m.log.Error("failed to sweep the cache", "err", err)
		}
		interval = idleInterval
		if filling || time.Now().Before(activeUntil) {
			interval = activeInterval
		}
		select {
		case <-ctx.Done():
		case <-time.After(minInterval):
		}
	}
}

// withSweeper calls f with exclusive use of the sweeper, unless the cache does not exist yet.
func (m *Manager) withSweeper(ctx context.Context, f func(*sweeper) error) error {
	loc := m.location.Load()
	if loc == nil {
		return nil
	}
	err := loc.validate()
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case s := <-m.sweeper:
		defer func() { m.sweeper <- s }()
		s.location = *loc
		return f(s)
	}
}

// Stats describes the cache as of the last sweep.
type Stats struct {
	Bytes     int64
	MaxBytes  int64 // 0 until the cache is first used
	Evictions int64 // entries evicted to make room since noded started
}

type counters struct {
	bytes     atomic.Int64
	maxBytes  atomic.Int64
	evictions atomic.Int64
}

// Stats returns the current statistics without blocking.
func (m *Manager) Stats() Stats {
	return Stats{Bytes: m.stats.bytes.Load(), MaxBytes: m.stats.maxBytes.Load(), Evictions: m.stats.evictions.Load()}
}

// create creates the root unless it exists.
func (l *location) create() error {
	if strings.ContainsAny(l.root, ":,") {
		return fmt.Errorf("%s contains a colon or a comma, which overlay mounts do not allow", l.root)
	}
	err := l.validate()
	if errors.Is(err, os.ErrNotExist) {
		return owneddir.EnsureAll(l.root)
	}
	return err
}

func (l *location) createUserDir(dir string, uid, gid uint32) error {
	if err := l.create(); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return owneddir.Chown(dir, uid, gid)
}

// validate rejects a root that a user has created or could replace.
func (l *location) validate() error { return owneddir.Check(l.root) }

// The cache shrinks to keep a twentieth of its file system free, but at most maxReserveBytes.
const (
	reserveDivisor  = 20
	maxReserveBytes = 4 << 30
)

// space describes the room for the cache.
type space struct {
	maxBytes int64
	// shortfall is the number of bytes that must be freed to restore the file system's reserve. It is
	// negative if there is room.
	shortfall   int64
	isExhausted bool // less than half of the reserve is free
}

func (l *location) space() (space, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(l.root, &fs); err != nil {
		return space{}, fmt.Errorf("measure the file system of %s: %w", l.root, err)
	}
	total := int64(fs.Blocks) * int64(fs.Bsize)
	available := int64(fs.Bavail) * int64(fs.Bsize)
	reserve := min(total/reserveDivisor, maxReserveBytes)
	return space{
		maxBytes:    cmp.Or(int64(l.sizeMB)<<20, total/2),
		shortfall:   reserve - available,
		isExhausted: available < reserve/2,
	}, nil
}
