package views

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/job"
	"muster/slurm"
	"muster/state"
)

// stateGroups is a set of the groups of job states that v1.JobSearch defines.
type stateGroups uint8

const (
	runningGroup stateGroups = 1 << iota
	pendingGroup
	completedGroup
	failedGroup
	cancelledGroup

	finishedGroups = completedGroup | failedGroup | cancelledGroup
)

var stateGroupsByName = map[string]stateGroups{
	"":          runningGroup | pendingGroup | finishedGroups,
	"running":   runningGroup,
	"pending":   pendingGroup,
	"finished":  finishedGroups,
	"completed": completedGroup,
	"failed":    failedGroup,
	"cancelled": cancelledGroup,
}

func stateGroupOf(j *job.Job) stateGroups {
	switch {
	case j.State == job.Pending, j.IsRequeuing():
		return pendingGroup
	case j.State.IsActive():
		return runningGroup
	case j.State == job.Completed:
		return completedGroup
	case j.State == job.Cancelled:
		return cancelledGroup
	}
	return failedGroup
}

// jobRef locates a job's record.
type jobRef struct {
	id         job.ID
	isImported bool     // imported jobs have their own IDs
	number     uint64   // of the ledger record; used if job is nil
	job        *job.Job // may be nil
	// tasks is set if the record stands for its array.
	tasks            *v1.JobStateCounts
	arrayIdleGPUs    uint32 // of all the tasks that the row stands for
	arrayIdleSeconds uint32 // the least among those GPUs
}

// jobRow holds the values by which a job is filtered and sorted. It is much smaller than a decoded record.
type jobRow struct {
	ref                 jobRef
	group               stateGroups
	uid, priority       uint32
	name, user, account string
	partition           string   // of the allocation
	requested           []string // the partitions of a job without an allocation
	submit, start, end  job.Time // end is 0 until the job has finished
	elapsed             int64    // in seconds
	idleGPUs, heldGPUs  uint32   // of a running job; set only for arrays, or if jobFilter.needsIdle
	idleSeconds         uint32   // the least among idleGPUs
	rerunOf             job.ID   // see job.Invocation

	array, hetLeader job.ID
	task, hetOffset  uint32

	// tasks is the number of array tasks that the row stands for. merged lists the further records, each with
	// one of those tasks, that a row of the history includes.
	tasks  int
	merged []job.ID
}

func newJobRow(j *job.Job) jobRow {
	row := jobRow{
		ref:       jobRef{id: j.ID, isImported: j.Imported, job: j},
		group:     stateGroupOf(j),
		uid:       j.Owner.UID,
		priority:  j.Priority,
		name:      j.Request.Name,
		user:      j.Owner.User,
		account:   j.Account,
		submit:    j.Times.Submit,
		array:     j.Array.JobID,
		task:      j.Array.Task,
		hetLeader: j.Het.Leader,
		hetOffset: j.Het.Offset,
		tasks:     j.TaskCount(),
	}
	if row.group == pendingGroup || j.Alloc == nil {
		row.requested = j.Request.Partitions
	} else {
		row.partition = j.Alloc.Partition
		row.start = j.Times.Start
	}
	if row.group&finishedGroups != 0 {
		row.end = j.Times.End
		row.elapsed = runSeconds(j, j.Times.End)
	}
	if j.Request.Invocation != nil {
		row.rerunOf = j.Request.Invocation.RerunOf
	}
	return row
}

// runSeconds returns the run time that the summary of a job shows.
func runSeconds(j *job.Job, now job.Time) int64 {
	if j.Alloc == nil || stateGroupOf(j) == pendingGroup {
		return 0
	}
	times := j.Times
	if j.IsStagingOut() {
		times.End = now
	}
	return times.RunSeconds(j.State, now)
}

// jobFilter applies the filters of a search and private_data.
type jobFilter struct {
	search       *v1.JobSearch
	groups       stateGroups
	since, until job.Time        // 0 if there is no bound
	text         string          // in lower case
	id           slurm.JobSpec   // ID is 0 unless the text is a job ID
	accounts     map[string]bool // nil matches any account
	visibility   service.Visibility
	usage        service.Visibility
	caller       *service.Request
	isOwnOnly    bool // only the caller's jobs can match
}

// maxFilterBytes bounds the text of a search, which becomes part of a cache key.
const maxFilterBytes = 4096

func newJobFilter(r *service.Request, snap *state.Snapshot, search *v1.JobSearch) (*jobFilter, error) {
	groups, ok := stateGroupsByName[search.State]
	if !ok {
		return nil, api.Errorf(api.ErrInvalid, "unknown state %.64q; use running, pending, finished, completed, failed or cancelled", search.State)
	}
	if len(search.Text)+len(search.User)+len(search.Account)+len(search.Partition)+len(search.Node)+len(search.Reason) > maxFilterBytes {
		return nil, api.Errorf(api.ErrInvalid, "the filters exceed %d bytes", maxFilterBytes)
	}
	if strings.ContainsAny(search.Node, "[],") {
		return nil, api.Errorf(api.ErrInvalid, "node %.64q: want the name of one node", search.Node)
	}
	f := &jobFilter{
		search:     search,
		groups:     groups,
		since:      convert.StateTime(search.Since),
		until:      convert.StateTime(search.Until),
		text:       strings.ToLower(strings.TrimSpace(search.Text)),
		visibility: r.Visibility(snap, "jobs"),
		usage:      r.Visibility(snap, "usage"),
		caller:     r,
	}
	seesOnlyOwn := !f.visibility.SeesAll() && len(snap.Registry().CoordinatedAccounts(r.Caller.User)) == 0
	f.isOwnOnly = search.Mine || seesOnlyOwn
	if search.Account != "" {
		f.accounts = accountsWithin(snap.Registry(), search.Account)
	}
	if id, err := slurm.ParseJobSpec(f.text); err == nil {
		f.id = id
	}
	return f, nil
}

// accountsWithin returns an account, which may no longer exist, and its sub-accounts.
func accountsWithin(registry *accounting.Registry, top string) map[string]bool {
	within := map[string]bool{top: true}
	for _, account := range registry.Accounts {
		if registry.IsWithin(account.Name, top) {
			within[account.Name] = true
		}
	}
	return within
}

// listedArray returns the array whose tasks have rows of their own, because the search names it or them.
func (f *jobFilter) listedArray() job.ID {
	if f.search.Array == 0 && f.id.Tasks != nil {
		return f.id.ID
	}
	return job.ID(f.search.Array)
}

// onlyUser returns the name or UID of the only user whose jobs can match, or "".
func (f *jobFilter) onlyUser() string {
	if f.isOwnOnly {
		return strconv.FormatUint(uint64(f.caller.Caller.UID), 10)
	}
	return f.search.User
}

// hints returns what the records have in common that can affect the result. digest identifies the hints other than the
// node, and is zero if there are none.
func (f *jobFilter) hints() (h *accounting.Hints, digest [sha256.Size]byte) {
	// A repeat matters even if it does not match: it replaces an earlier record, or is shown as the rerun of one.
	h = &accounting.Hints{KeepsRepeats: true, Accounts: slices.Sorted(maps.Keys(f.accounts))}
	if f.id.ID == 0 {
		h.Text = f.text
	}
	if f.search.Partition != "" {
		h.Partitions = []string{f.search.Partition}
	}
	if f.search.Node != "" {
		h.Nodes = []string{f.search.Node}
	}
	if len(h.Text)+len(h.Accounts)+len(h.Partitions) > 0 {
		digest = sha256.Sum256(fmt.Appendf(nil, "%q %q %q", h.Text, h.Accounts, h.Partitions))
	}
	return h, digest
}

// matches applies all filters except the state, the node and the reason.
func (f *jobFilter) matches(row *jobRow) bool {
	search := f.search
	isFinished := row.group&finishedGroups != 0
	switch {
	case !f.visibility.CanSeeJobOf(row.uid, row.user, row.account),
		f.isOwnOnly && !f.caller.Owns(row.uid, row.user),
		search.Array != 0 && row.array != job.ID(search.Array),
		search.User != "" && row.user != search.User,
		f.accounts != nil && !f.accounts[row.account],
		search.Partition != "" && row.partition != search.Partition && !slices.Contains(row.requested, search.Partition),
		search.Idle && row.idleGPUs == 0,
		isFinished && row.end < f.since,
		f.until != 0 && (!isFinished || row.end >= f.until):
		return false
	}
	return f.text == "" || f.matchesID(row) || strings.Contains(strings.ToLower(row.name), f.text) || strings.Contains(strings.ToLower(row.user), f.text)
}

// needsIdle reports whether the search filters or sorts by idle GPUs.
func (f *jobFilter) needsIdle() bool {
	return f.search.Idle || strings.TrimPrefix(f.search.Sort, "-") == "idle"
}

// matchesID reports whether the search's text is the ID of the job, or of its array or heterogeneous job.
func (f *jobFilter) matchesID(row *jobRow) bool {
	id := &f.id
	switch {
	case id.ID == 0:
		return false
	case id.HasHet:
		return row.hetLeader == id.ID && row.hetOffset == id.Offset
	case id.Tasks == nil:
		return row.ref.id == id.ID || row.array == id.ID || row.hetLeader == id.ID
	case row.array != id.ID:
		return false
	case row.ref.job != nil:
		return id.Tasks.Overlaps(row.ref.job.Tasks())
	}
	return id.Tasks.Has(int(row.task))
}

func (f *jobFilter) matchesNode(j *job.Job) bool {
	if f.search.Node == "" {
		return true
	}
	if j.Alloc == nil || stateGroupOf(j) == pendingGroup {
		return false
	}
	return slices.ContainsFunc(j.Alloc.Nodes, func(share job.Share) bool { return share.Name == f.search.Node })
}

func (f *jobFilter) matchesReason(records *readmodel.Jobs, j *job.Job) bool {
	if f.search.Reason == "" {
		return true
	}
	return stateGroupOf(j) == pendingGroup && strings.EqualFold(records.Reason(j).String(), f.search.Reason)
}
