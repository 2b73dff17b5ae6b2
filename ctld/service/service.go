// Package service defines the interface between the controller and its RPC handlers, which live
// under ctld/handler.
//
// A handler is bound to the declaration of its RPC in a Method. It receives the Request, the decoded
// message and a Core, through which it reads state snapshots and proposes commands.
//
// The package also holds the helpers that several handlers
// share: authorization checks, deduplication of retries, resolution of job IDs (JobFinder) and
// parsing of scontrol's Name=Value assignments.
package service

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/api/pages"
	"muster/ctld/flowcontrol"
	"muster/ctld/nodes/nodecmd"
	"muster/health"
	"muster/internal/nss"
	"muster/internal/version"
	"muster/job"
	"muster/sched"
	"muster/sched/explain"
	"muster/sched/probe"
	"muster/sched/quota"
	"muster/slurm/submitfilter"
	"muster/state"
)

// ErrBusy is returned when too many expensive requests of one kind are in progress.
var ErrBusy = errors.New("too many concurrent requests; retry later")

// Core is the part of the controller that RPC handlers may use. Other code should accept only the parts that
// it needs.
type Core interface {
	State
	Nodes
	Scheduler
	Administration
}

// State reads and changes the replicated state and the job history.
type State interface {
	// Snapshot returns the latest state applied on this controller.
	Snapshot() *state.Snapshot
	// Now returns the current state time. It is exact on the leader and an estimate on a follower.
	Now() job.Time
	// WaitIndex blocks until the log entry at index is applied and returns a snapshot that
	// includes it. It returns an error if ctx is done first.
	WaitIndex(ctx context.Context, index uint64) (*state.Snapshot, error)
	// Changed returns a channel that is closed when a snapshot newer than snap is published. Use
	// it instead of polling.
	Changed(snap *state.Snapshot) <-chan struct{}
	// Propose commits one command and returns its result and log index. blobs holds the scripts
	// and environments that the command references and the state may not have yet. On a follower
	// it fails with api.ErrUnavailable.
	Propose(ctx context.Context, e state.Envelope, blobs ...state.Blob) (state.Result, uint64, error)
	// ProposeAll commits the commands of one user in order, in as few entries as possible. It returns their results and
	// the last index. After an error, any of them may have been applied. Handlers use it through a Batch.
	ProposeAll(ctx context.Context, list []state.Envelope) ([]state.Result, uint64, error)
	// Blob returns the job script or environment with the given hash.
	Blob(ctx context.Context, h job.Hash) ([]byte, error)
	// Ledger returns the job history, including records that are still in the outbox.
	Ledger() Ledger
	// SubmitFilter returns the runner of the job submit script.
	SubmitFilter() *submitfilter.Runner
}

// Nodes reaches the node daemons. Only the leader is connected to them.
type Nodes interface {
	// Sender carries the commands that package nodecmd declares.
	nodecmd.Sender
	// Signal sends signals to the processes of jobs, waits a few seconds at most for the nodes to confirm them, and
	// returns an error or nil for each. If one of a signal's nodes is not connected and does not reconnect, the others
	// get it only if it is SIGKILL or announces a time limit. Leader only.
	Signal(ctx context.Context, signals ...Signal) []error
	// Live returns the status that a node last reported, or false if it has reported none.
	Live(name string) (api.NodeLive, bool)
	// Usage returns the latest usage sample of a running job, summed over its nodes.
	Usage(id job.ID) (job.Usage, bool)
	// LoadHistory returns this controller's samples of the load of "gpu" or "cpu" during the last span.
	LoadHistory(resource string, span time.Duration) pages.LoadHistory
	// Aggregates returns the sums over all jobs or nodes that this controller's metrics and views share.
	Aggregates() *Aggregates
	// ReportLoad records a gateway's load on the replicas of services. Leader only.
	ReportLoad(*api.LoadReport) error
	// HostMonitor returns the monitor of the current term. Leader only.
	HostMonitor() (HostMonitor, error)
	// GPUMeter returns the meter of the current term. Leader only.
	GPUMeter() (GPUMeter, error)
	// ExportLoadHistory encodes all of those samples for another controller.
	ExportLoadHistory() []byte
}

// GPUMeter has the leader's samples of what every GPU is doing.
type GPUMeter interface {
	// Latest returns the latest sample, as if it lasted for a second. The result is shared.
	Latest() []accounting.GPUTime
	// Unrecorded returns the event for the samples that have not been recorded, or nil.
	Unrecorded(now job.Time) *accounting.Event
}

// ErrUnfinished reports that Scheduler.Explain has used up its time budget.
var ErrUnfinished = errors.New("the analysis of the job has not finished")

// Scheduler explains and predicts the scheduler's decisions.
type Scheduler interface {
	// Diagnosis returns the scheduler's latest pending reason for a job, if it has one.
	Diagnosis(id job.ID) (sched.Diagnosis, bool)
	// JobsKeepingDevices returns the jobs whose diagnosis has Kept, in ascending ID order.
	JobsKeepingDevices() []job.ID
	// Explain reports why a job is pending and what would let it start, or false if the job is not
	// pending. asker is the caller's UID. The result is shared. If the analysis takes too long, Explain returns
	// ErrUnfinished, and a later call gets the result.
	Explain(ctx context.Context, asker uint32, id job.ID) (*explain.Explanation, bool, error)
	// Guarantees returns the balances of accounts and the standing of running jobs. The result is shared, and
	// on a large cluster may be a few seconds old.
	Guarantees() *quota.Report
	// Forecast estimates when and where a job would start if it were submitted now. It returns nil
	// if no start can be predicted, and ErrBusy if too many forecasts are in progress.
	Forecast(ctx context.Context, snap *state.Snapshot, n *state.NewJob) (*probe.Forecast, error)
}

// Administration manages the controllers: their members, keys, logs and statistics.
type Administration interface {
	// Controllers lists the Raft members and marks the leader.
	Controllers() []Controller
	// TimeAsLeader returns how long this controller has been the leader, or 0 if it is not.
	TimeAsLeader() time.Duration
	// ChangeMember changes the Raft membership or transfers leadership, and returns when a quorum
	// has committed the change. Leader only.
	ChangeMember(ctx context.Context, change MemberChange) error
	// ConfirmTime adopts this controller's clock after a jump, and waits briefly for its term to begin.
	ConfirmTime(ctx context.Context)
	// Backup streams everything needed to restore the cluster, consistent as of one log index.
	// Leader only.
	Backup(ctx context.Context, send func(*api.BackupPart) error) error
	// CheckController checks the host of the named controller, or of this one if name is "".
	CheckController(ctx context.Context, name string, request *api.HostCheck) (*api.HostReport, error)
	// AccountProblems lists what keeps accounts from following their Unix groups. Only the leader knows any.
	AccountProblems() []api.HostProblem
	// Authority returns the certificate authority, which issues certificates and tokens.
	Authority() Authority
	// Sign signs message with the controller's key and returns the certificate needed to verify
	// the signature.
	Sign(message []byte) (signature, certificate []byte, err error)
	// LogLevel returns this controller's log level.
	LogLevel() slog.Level
	// SetLogLevel sets this controller's log level until it restarts.
	SetLogLevel(ctx context.Context, level slog.Level) error
	// SetLogLevels sets the log level of all controllers until they restart.
	SetLogLevels(ctx context.Context, level slog.Level) error
	// Logs collects the buffered log lines that q asks for from the controllers and its nodes,
	// and lists the hosts that did not respond. Only the leader can query nodes.
	Logs(ctx context.Context, q *api.LogsRequest) (lines []api.LogLine, unreachable []string)
	// LocalLogs returns this controller's buffered log lines that q asks for.
	LocalLogs(q *api.LogsRequest) []api.LogLine
	// Counters returns the statistics shown by sdiag and exported as metrics.
	Counters() Counters
	// ResetCounters resets the statistics to zero.
	ResetCounters()
	// Builds returns the builds of all controllers, and of the agents and gateways that are connected to them.
	Builds(ctx context.Context) []api.DaemonBuild
	// LocalBuilds is like Builds for this controller alone.
	LocalBuilds() []api.DaemonBuild
}

// Authority is the cluster's certificate authority. Every controller holds its key.
type Authority interface {
	// ID tells this CA from any that replaces it.
	ID() string
	// Fingerprint identifies the key of the CA, as join tokens do.
	Fingerprint() [32]byte
	// NewJoinToken generates a join token. It returns the text to hand to the joining host, the
	// token's ID and the hash of its secret.
	NewJoinToken(role string) (text string, id uint64, hash []byte, err error)
	// TokenHash returns the hash under which a join token's secret is stored.
	TokenHash(secret []byte) []byte
	// IssueCertificate returns a daemon's DER certificate for a PKCS #10 request. A controller's
	// is also valid for HTTPS at hosts.
	IssueCertificate(request []byte, subject job.Credential, hosts ...string) ([]byte, error)
	// PrivateKey returns the CA's private key in DER form.
	PrivateKey() ([]byte, error)
	// NewUserToken issues a token that authenticates as user for the given lifetime, in a cluster of version v.
	NewUserToken(user *job.Owner, lifetime time.Duration, v version.Cluster) (string, error)
	// WallClock returns this controller's wall-clock time, as opposed to state time.
	WallClock() job.Time
}

// Ledger queries the history of finished jobs. Methods that take a callback stop when it returns
// false.
type Ledger interface {
	// Jobs calls f for the selected records, oldest first. A job has one for each job.Period that has ended.
	Jobs(ctx context.Context, lookup accounting.Lookup, f func(*job.Job) bool) error
	// JobIDs returns the IDs of the jobs whose finished records have one of the given SLUIDs. An ID
	// may be repeated.
	JobIDs(ctx context.Context, sluids []uint64) ([]job.ID, error)
	// Scan calls f for the selected records among those that had been written at the time of snap, so that none of them is
	// among its UnrecordedJobs. f may block.
	Scan(ctx context.Context, snap *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error
	// JobsByNumber calls f for the records with the given numbers, in ascending order.
	JobsByNumber(ctx context.Context, numbers []uint64, f func(number uint64, j *job.Job) bool) error
	// JobsBackward calls f for a bounded number of finished records, roughly the last to end first, with
	// their numbers, or 0 if they are not on disk yet. It returns the position at which to continue, which is zero if no
	// records are left.
	JobsBackward(ctx context.Context, scan HistoryScan, f func(number uint64, j *job.Job)) (HistoryPosition, error)
	// Audits calls f for each audit record in [from, to), oldest first; a bound of 0 is open.
	Audits(ctx context.Context, from, to job.Time, f func(*accounting.Audit) bool) error
	// HealthHistory calls f for each health transition in [from, to), oldest first, with its record
	// number; a bound of 0 is open.
	HealthHistory(ctx context.Context, from, to job.Time, f func(number uint64, t *health.Transition) bool) error
	// Incidents calls f for each revision of an incident that was written at or after from, oldest first.
	Incidents(ctx context.Context, from job.Time, f func(*job.Incident) bool) error
	// UsageRollup returns job usage and cluster utilization between two times, which are rounded
	// outward to whole hours in the cluster's time zone. Of what is still in progress, the parts in live count up to
	// now.
	UsageRollup(ctx context.Context, from, to job.Time, live rollup.Live) (*rollup.Report, error)
}

// HistoryScan selects the records of Ledger.JobsBackward.
type HistoryScan struct {
	From, To job.Time // the jobs ended in [From, To); a bound of 0 is open
	User     string   // a name or UID; if set, other users' jobs may be skipped
	After    HistoryPosition
	Limit    int // the number of records to read from disk at most, apart from MoreTasks
	// MoreTasks is the number of records that do not count toward Limit if the scan has already met their
	// array.
	MoreTasks int
	Array     job.ID // if set, other jobs than this array's may be skipped
	// Hints may be nil. The records that it skips count toward Limit.
	Hints *accounting.Hints
}

// HistoryPosition is a place in the order of Ledger.JobsBackward. The zero value is the beginning.
type HistoryPosition struct {
	End    job.Time // the records that follow ended about then or earlier
	Number uint64
}

// Signal describes a signal to deliver to a running job.
type Signal struct {
	Job      job.ID
	Attempt  uint32 // the signal fails if another attempt is running by the time it is sent
	Number   uint8
	Batch    bool        // signal only the batch shell
	Full     bool        // signal the batch shell and all steps; overrides Batch
	Step     *job.StepID // if set, signal only this step; overrides Batch and Full
	TimedOut bool        // the step reached its time limit; a notice goes to its output
}

// Counters holds one controller's statistics since it started or was last reset.
type Counters struct {
	Started                                              job.Time // when this controller started
	Since                                                job.Time // when counting began
	Submitted, JobsStarted, Completed, Cancelled, Failed uint64
	Cycles, CyclesLastUS, CyclesMaxUS, CyclesSumUS       uint64
	QueueLen, LastDepth, DepthSum                        uint64
	Backfilled                                           uint64
	LastCycle                                            job.Time
	Calls                                                map[string]CallCount
	Users                                                map[uint32]UserCount // by UID
	Threads                                              int
}

// CallCount holds the number of RPCs and their total duration in microseconds.
type CallCount struct{ Count, SumUS uint64 }

// UserCount holds the RPC statistics of one user.
type UserCount struct {
	User string
	CallCount
}

// Controller describes one member of the Raft cluster.
type Controller struct {
	Name, Address string
	Leader        bool
	Up            bool   // this controller has had recent contact with it
	Voter         bool   // false: serves reads but does not count toward quorum
	Index         uint64 // its applied log index at the last contact
	// ClockOffset and HasClockJump are as in api.ControllerRecord.
	ClockOffset  time.Duration
	HasClockJump bool
	State        api.ControllerState
	Endpoints    string          // all its addresses, separated by commas
	BrokenLink   *api.BrokenLink // from this controller to it; nil if the path works
}

// MemberChange describes a Raft membership change or a leadership transfer.
type MemberChange struct {
	Op      MemberOp
	Name    string // for Transfer, "" means any voter
	Address string // host:port; for AddMember only
	Force   bool   // proceed even if fewer than half of the remaining voters respond
}

// MemberOp is the kind of a MemberChange.
type MemberOp uint8

// Membership operations. A new member is a non-voter until it is promoted.
const (
	AddMember MemberOp = 1 + iota
	Promote
	Demote
	RemoveMember
	Transfer
)

// Request is an RPC in progress, with its authenticated caller.
type Request struct {
	api.Call
	Caller api.Caller
	// OtherNames is set with an authorized Caller; see Owns.
	OtherNames *OtherNames
	// Names is the controller's name service.
	Names *nss.Resolver
	// StrongerHost, if set in a write, names a node on which a job could gain authority that the caller lacks. See
	// CheckMayRun.
	StrongerHost string
	// IsPartlyDenied is set once an api.PartialReply with a denial has been sent.
	IsPartlyDenied bool
	// Send streams one chunk of the response. It blocks while the client is not reading, and does not retain chunk.
	Send func(chunk []byte) error
	// Memory is charged for the request, its decoded form and the chunks of the response. A handler must
	// charge for anything else that is large and that it holds while it waits or sends.
	Memory flowcontrol.Lease
	// Storage, if set, limits what Propose may add to the ledgers for a caller who is not an operator.
	Storage *flowcontrol.Storage
	// NewID returns the ID for a command that has none. If it is nil, the ID is random.
	NewID func() state.RequestID
	// Index is the log index that the response reflects. The handler may set it.
	Index uint64

	digest uint64 // cached result of retryDigest; 0 until it is computed
	// refusedAt is the Index as of which the state machine has refused all of the request's commands.
	refusedAt uint64
	// lookups counts the calls of PriorResult, which uses results from the time that they are many.
	lookups int
	results state.ResultIndex
	// OnFollower is set if this controller is not the leader, and so cannot reach the nodes.
	OnFollower bool
}

// ErrNeedsLeader has the request forwarded to the leader, if a read that is OnFollower returns it before sending
// anything. It serves reads that need live data for only some of their objects.
var ErrNeedsLeader = errors.New("the request needs the leader")
