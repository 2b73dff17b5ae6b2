package pages

import (
	v1 "muster/api/v1"
)

// JobTable is a page of the result of a JobSearch.
//
// A request searches one window of the history. The first window also has all jobs in the controller's
// memory. Sorting and counting apply within a window, and NextCursor leads from its last page to the next
// older window.
type JobTable struct {
	Jobs           []v1.JobSummary   `json:"jobs"`
	Counts         v1.JobStateCounts `json:"counts" doc:"The jobs of the searched window that match all filters except state. An array counts once in each group in which it has tasks."`
	All            int               `json:"all" doc:"The number of jobs and arrays in the searched window that match all filters except state."`
	Total          int               `json:"total" doc:"The number of matching jobs in the searched window."`
	Offset         int               `json:"offset" doc:"The number of matching jobs in the searched window that precede this page."`
	NextCursor     string            `json:"next_cursor,omitempty" doc:"Omitted on the last page. A page may be empty although more follow."`
	Older          bool              `json:"older" doc:"The searched window is not the first, and holds only finished jobs."`
	Truncated      bool              `json:"truncated" doc:"Older finished jobs were not searched. The next_cursor of the window's last page leads to them."`
	SearchedBackTo v1.Time           `json:"searched_back_to,omitzero" doc:"If truncated, about when the newest of the jobs that were not searched ended."`
	HistoryError   string            `json:"history_error,omitempty" doc:"Why the history could not be read. Only the jobs in the controller's memory were searched."`
}
