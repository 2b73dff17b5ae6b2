package views

import (
	"cmp"

	v1 "muster/api/v1"
	"muster/job"
)

// rerunFamily identifies a series of reruns. A submitter may name any job as the first, so the owner is part of the key.
type rerunFamily struct {
	first job.ID
	uid   uint32
	user  string
}

// latestReruns holds the latest rerun in each series that a search has come across.
type latestReruns map[rerunFamily]*v1.LatestRerun

func (row *jobRow) wholeID() job.ID { return cmp.Or(row.array, row.hetLeader, row.ref.id) }

func (row *jobRow) family() rerunFamily {
	return rerunFamily{first: cmp.Or(row.rerunOf, row.wholeID()), uid: row.uid, user: row.user}
}

// add counts the tasks of a row if it is a rerun that the caller may see.
func (l latestReruns) add(row *jobRow, filter *jobFilter) {
	if row.rerunOf == 0 || !filter.visibility.CanSeeJobOf(row.uid, row.user, row.account) {
		return
	}
	id, family := uint32(row.wholeID()), row.family()
	if l[family] == nil || l[family].JobID < id {
		l[family] = &v1.LatestRerun{JobID: id}
	}
	if l[family].JobID == id {
		countJobs(&l[family].Tasks, row.group, row.tasks)
	}
}

// of returns the rerun of a job or, if tasks is not nil, of its array. It returns nil if there is none, or nothing has gone wrong.
func (l latestReruns) of(j *job.Job, tasks *v1.JobStateCounts) *v1.LatestRerun {
	row := newJobRow(j)
	// The rerun of an array need not include a given task.
	hasGoneWrong := row.array == 0 && row.group&(failedGroup|cancelledGroup) != 0 || tasks != nil && tasks.Failed+tasks.Cancelled > 0
	if rerun := l[row.family()]; hasGoneWrong && !j.Imported && rerun != nil && rerun.JobID > uint32(row.wholeID()) {
		return rerun
	}
	return nil
}
