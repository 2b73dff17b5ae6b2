package views

import (
	"slices"

	"muster/api/pages"
	"muster/job"
	"muster/job/pipeline"
)

// The stages of a wider row, and the less interesting rows of a longer pipeline, are grouped by their outcome.
const (
	maxPipelineWidth  = 6
	maxPipelineLength = 8
)

// vertex is a stage of a pipeline together with its reruns.
type vertex struct {
	id        job.ID // of the job that decides the outcome
	name      string
	outcome   pipeline.Outcome
	isRerun   bool
	isCurrent bool
	after     []*vertex

	level int // 1 if it depends on no other; 0 until it is known
}

// outcomeRanks says which outcome of a stage and its reruns stands for all of them: the highest.
var outcomeRanks = map[pipeline.Outcome]int{
	pipeline.Skipped: 1, pipeline.Succeeded: 2, pipeline.Never: 3, pipeline.Waiting: 4, pipeline.Running: 5, pipeline.Failed: 6,
}

// mergeReruns returns the vertices for stages, which are sorted by ID. A pipeline thus keeps its shape when it is resumed.
func mergeReruns(g *pipeline.Graph, stages []*pipeline.Stage, current *pipeline.Stage) (vertices []*vertex) {
	type family struct {
		first job.ID
		owner uint32 // a job may name another user's as its family
	}
	familyOf := func(s *pipeline.Stage) family { return family{s.Family(), s.Records[0].Owner.UID} }
	byFamily := map[family]*vertex{}
	for _, s := range stages {
		v := byFamily[familyOf(s)]
		if v == nil {
			v = new(vertex)
			byFamily[familyOf(s)] = v
			vertices = append(vertices, v)
		}
		if outcome := g.Outcome(s, s.Tasks, true); outcomeRanks[outcome] >= outcomeRanks[v.outcome] {
			v.id = s.ID
			v.name = s.Records[0].Request.Name
			v.outcome = outcome
			v.isRerun = s.RerunOf != 0
		}
		v.isCurrent = v.isCurrent || s == current
	}
	for _, s := range stages {
		v := byFamily[familyOf(s)]
		for _, up := range g.Upstream(s) {
			if before := byFamily[familyOf(up)]; before != v {
				v.after = append(v.after, before)
			}
		}
	}
	return vertices
}

// findLevel sets and returns the length of the longest chain that ends in v.
func (v *vertex) findLevel() int {
	if v.level == 0 {
		v.level = 1 // ends a cycle, which merging reruns can create
		level := 1
		for _, before := range v.after {
			level = max(level, before.findLevel()+1)
		}
		v.level = level
	}
	return v.level
}

// assignRows returns the vertices of each row. In a long pipeline, a row holds several levels, except at the ends, at the current
// job, and where the pipeline has got to.
func assignRows(vertices []*vertex) (rows [][]*vertex) {
	var levels [][]*vertex
	for _, v := range vertices {
		for len(levels) < v.findLevel() {
			levels = append(levels, nil)
		}
		levels[v.level-1] = append(levels[v.level-1], v)
	}
	levels = slices.DeleteFunc(levels, func(level []*vertex) bool { return len(level) == 0 })
	if len(levels) <= maxPipelineLength {
		return levels
	}
	firstWith := func(match func(*vertex) bool) int {
		return slices.IndexFunc(levels, func(level []*vertex) bool { return slices.ContainsFunc(level, match) })
	}
	shown := []int{
		0, len(levels) - 1,
		firstWith(func(v *vertex) bool { return v.isCurrent }),
		firstWith(func(v *vertex) bool { return v.outcome == pipeline.Failed }),
		firstWith(func(v *vertex) bool { return v.outcome <= pipeline.Running }),
	}
	for i, level := range levels {
		if slices.Contains(shown, i) || slices.Contains(shown, i-1) {
			rows = append(rows, nil)
		}
		rows[len(rows)-1] = append(rows[len(rows)-1], level...)
	}
	return rows
}

// layOut returns the rows of the graph.
func layOut(vertices []*vertex) (result [][]pages.StageGroup) {
	groupOf := map[*vertex]string{} // for the vertices of earlier rows
	for _, row := range assignRows(vertices) {
		isGrouped := len(row) > maxPipelineWidth || row[0].level != row[len(row)-1].level
		var groups [][]*vertex
		for _, v := range row {
			at := slices.IndexFunc(groups, func(g []*vertex) bool { return g[0].outcome == v.outcome && !g[0].isCurrent })
			if at < 0 || !isGrouped || v.isCurrent {
				at = len(groups)
				groups = append(groups, nil)
			}
			groups[at] = append(groups[at], v)
		}
		var described []pages.StageGroup
		for _, members := range groups {
			described = append(described, describeStageGroup(members, groupOf))
		}
		for i, members := range groups {
			for _, v := range members {
				groupOf[v] = described[i].Jobs.First[0]
			}
		}
		result = append(result, described)
	}
	return result
}

func describeStageGroup(members []*vertex, groupOf map[*vertex]string) pages.StageGroup {
	first := members[0]
	group := pages.StageGroup{
		Jobs: newSample(), Name: first.name, Outcome: first.outcome.String(), IsRerun: first.isRerun && len(members) == 1, IsCurrent: first.isCurrent, After: []string{},
	}
	for _, v := range members {
		addToSample(&group.Jobs, v.id)
		if v.name != first.name {
			group.Name = ""
		}
		for _, before := range v.after {
			if id, isEarlier := groupOf[before]; isEarlier && !slices.Contains(group.After, id) {
				group.After = append(group.After, id)
			}
		}
	}
	return group
}
