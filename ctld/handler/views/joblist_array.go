package views

import (
	"cmp"
	"slices"

	v1 "muster/api/v1"
)

// arrayRows combines the rows of each array's tasks. Imported arrays have IDs of their own.
type arrayRows map[jobRef]*arrayRow

// arrayRow is the row of an array in a search.
type arrayRow struct {
	row    jobRow // of the task that stands for the array
	groups stateGroups
	counts v1.JobStateCounts
}

// groupsByInterest orders the tasks that can stand for an array.
var groupsByInterest = []stateGroups{runningGroup, pendingGroup, failedGroup, cancelledGroup, completedGroup}

// add counts a row's tasks. Only a row in one of the wanted groups can stand for its array.
func (a arrayRows) add(row *jobRow, wanted stateGroups) {
	key := jobRef{id: row.array, isImported: row.ref.isImported}
	array := a[key]
	if array == nil {
		array = new(arrayRow)
		a[key] = array
	}
	array.groups |= row.group
	countJobs(&array.counts, row.group, row.tasks)
	if wanted&row.group == 0 {
		return
	}
	old := array.row
	isBetter := old.group == 0 || slices.Index(groupsByInterest, row.group) < slices.Index(groupsByInterest, old.group)
	if isBetter || row.group == old.group && row.end > old.end {
		array.row = *row
		array.row.ref.tasks = &array.counts
	}
	array.row.idleGPUs = old.idleGPUs + row.idleGPUs
	array.row.heldGPUs = old.heldGPUs + row.heldGPUs
	array.row.idleSeconds = min(cmp.Or(old.idleSeconds, row.idleSeconds), cmp.Or(row.idleSeconds, old.idleSeconds))
	array.row.ref.arrayIdleGPUs = array.row.idleGPUs
	array.row.ref.arrayIdleSeconds = array.row.idleSeconds
	if array.row.group&finishedGroups != 0 {
		array.row.end = max(old.end, row.end)
	}
}

// mergeTasks combines the rows of an array's finished tasks that no filter of a search tells apart.
func mergeTasks(rows []jobRow) []jobRow {
	type class struct {
		array                    jobRef
		group                    stateGroups
		name, account, partition string
	}
	var merged []jobRow
	index := map[class]int{}
	for _, row := range rows {
		key := class{jobRef{id: row.array, isImported: row.ref.isImported}, row.group, row.name, row.account, row.partition}
		i, ok := index[key]
		switch {
		case row.array == 0 || row.tasks != 1:
			merged = append(merged, row)
		case !ok:
			index[key] = len(merged)
			merged = append(merged, row)
		default:
			merged[i].tasks++
			merged[i].merged = append(merged[i].merged, row.ref.id)
			merged[i].end = max(merged[i].end, row.end)
		}
	}
	return merged
}
