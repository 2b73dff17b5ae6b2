package views

import (
	"cmp"
	"slices"
	"strings"

	"muster/api"
	v1 "muster/api/v1"
	"muster/ctld/service"
)

// jobRank is a job's place in a sort order. No two jobs have the same rank.
type jobRank struct {
	group  int64
	number int64
	text   string
	id     int64 // negative for an imported job; 0 means no rank
}

func (a *jobRank) compare(b *jobRank) int {
	switch {
	case a.group != b.group:
		return cmp.Compare(a.group, b.group)
	case a.number != b.number:
		return cmp.Compare(a.number, b.number)
	case a.text != b.text:
		return strings.Compare(a.text, b.text)
	}
	return cmp.Compare(a.id, b.id)
}

var jobSortKeys = []string{"id", "name", "user", "priority", "submit", "start", "end", "elapsed", "idle"}

// maxRankText is the number of bytes of a name that affect its order. It bounds the size of a cursor.
const maxRankText = 256

// rankJob returns a job's rank in the ascending order of one of jobSortKeys, or in the default order.
func rankJob(row *jobRow, sortKey string) jobRank {
	rank := jobRank{id: int64(row.ref.id)}
	if row.ref.tasks != nil {
		rank.id = int64(row.array)
	}
	switch sortKey {
	case "id":
		rank.number = rank.id
	case "name":
		rank.text = strings.ToLower(row.name[:min(len(row.name), maxRankText)])
	case "user":
		rank.text = row.user
	case "priority":
		rank.number = int64(row.priority)
	case "submit":
		rank.number = int64(row.submit)
	case "start":
		rank.number = int64(row.start)
	case "end":
		rank.number = int64(row.end)
	case "elapsed":
		rank.number = row.elapsed
	case "idle": // as in muster top
		rank.group = int64(row.idleGPUs)
		rank.number = int64(row.heldGPUs)
	default:
		switch row.group {
		case runningGroup:
			rank.number = -int64(row.start)
		case pendingGroup:
			rank.group = 1
			rank.number = -int64(row.priority)
		default:
			rank.group = 2
			rank.number = -int64(row.end)
		}
	}
	if row.ref.isImported {
		rank.id = -rank.id
	}
	return rank
}

// jobCursor says where a page begins. It holds a rank instead of an offset, so that jobs that arrive or
// leave do not shift the later pages.
type jobCursor struct {
	Window service.HistoryPosition
	After  jobRank
}

const jobCursorFormat cursorFormat = "job %d %d %d %d %d %q"

func (c jobCursor) encode() string {
	return jobCursorFormat.encode(c.Window.End, c.Window.Number, c.After.group, c.After.number, c.After.id, c.After.text)
}

func decodeJobCursor(encoded string) (jobCursor, error) {
	var c jobCursor
	err := jobCursorFormat.decode(encoded, &c.Window.End, &c.Window.Number, &c.After.group, &c.After.number, &c.After.id, &c.After.text)
	if err != nil || c.Window.End < 0 {
		return c, invalidCursor(encoded)
	}
	return c, nil
}

type rankedJob struct {
	rank jobRank
	ref  jobRef
}

// jobPager finds the page that follows a cursor without sorting all jobs.
type jobPager struct {
	sortKey   string
	direction int // 1 for ascending, -1 for descending
	size      int
	cursor    jobCursor

	total      int         // jobs added
	skipped    int         // jobs at or before the cursor
	candidates []rankedJob // includes the page among the jobs added so far
	cutoff     jobRank     // if set, later jobs cannot be on the page
}

func newJobPager(search *v1.JobSearch, size int) (*jobPager, error) {
	sortKey, isDescending := strings.CutPrefix(search.Sort, "-")
	if search.Sort != "" && !slices.Contains(jobSortKeys, sortKey) {
		return nil, api.Errorf(api.ErrInvalid, "cannot sort by %.64q; use %s", search.Sort, strings.Join(jobSortKeys, ", "))
	}
	cursor, err := decodeJobCursor(search.Cursor)
	if err != nil {
		return nil, err
	}
	p := &jobPager{sortKey: sortKey, direction: 1, size: size, cursor: cursor}
	if isDescending {
		p.direction = -1
	}
	return p, nil
}

// candidatePages is how many pages of candidates accumulate before they are trimmed.
const candidatePages = 3

func (p *jobPager) add(row *jobRow) {
	p.total++
	rank := rankJob(row, p.sortKey)
	if p.cursor.After.id != 0 && p.direction*rank.compare(&p.cursor.After) <= 0 {
		p.skipped++
		return
	}
	if p.cutoff.id != 0 && p.direction*rank.compare(&p.cutoff) > 0 {
		return
	}
	p.candidates = append(p.candidates, rankedJob{rank: rank, ref: row.ref})
	if len(p.candidates) == candidatePages*p.size {
		p.trim()
	}
}

// trim sorts the candidates and keeps one page.
func (p *jobPager) trim() {
	slices.SortFunc(p.candidates, func(a, b rankedJob) int { return p.direction * a.rank.compare(&b.rank) })
	if len(p.candidates) >= p.size {
		p.candidates = p.candidates[:p.size]
		p.cutoff = p.candidates[p.size-1].rank
	}
}

// finish returns the page and the cursor of the next page, or "" if there is none. older is the position
// of the next window of the history, or zero.
func (p *jobPager) finish(older service.HistoryPosition) (page []rankedJob, next string) {
	p.trim()
	page = slices.Clone(p.candidates)
	switch {
	case p.skipped+len(page) < p.total:
		next = jobCursor{Window: p.cursor.Window, After: p.cutoff}.encode()
	case older.Number != 0:
		next = jobCursor{Window: older}.encode()
	}
	return page, next
}
