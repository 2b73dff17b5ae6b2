package state

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"

	"muster/job"
)

// shareTable returns the cells of the table of situations in job/share.go, beginning with the header.
var shareTable = sync.OnceValues(func() (rows [][]string, err error) {
	source, err := os.ReadFile("../job/share.go")
	for line := range strings.Lines(string(source)) {
		if row, ok := strings.CutPrefix(line, "//\t"); ok && strings.Contains(row, " | ") {
			rows = append(rows, strings.Fields(row))
		}
	}
	return rows, err
})

// checkShares checks that each share of a job is in a documented situation, and gives its answers.
func checkShares(t tester, j *job.Job) {
	t.Helper()
	rows, err := shareTable()
	if err != nil || len(rows) == 0 {
		t.Fatalf("job/share.go has no table of situations: %v", err)
	}
	header := rows[0][1:]
	for i := range j.Alloc.Nodes {
		got := shareCells(&j.Alloc.Nodes[i], header)
		matches := func(row []string) bool {
			return slices.EqualFunc(row[1:], got, func(want, got string) bool { return want == got || want == "?" })
		}
		if !slices.ContainsFunc(rows[1:], matches) {
			t.Fatalf("share %d of job %d matches no row of the table in job/share.go: %v is %v", i, j.ID, header, got)
		}
	}
}

// shareCells returns the values of the named fields and questions in the notation of the table.
func shareCells(s *job.Share, names []string) (cells []string) {
	marks := map[bool]string{true: "x", false: "-"}
	share := reflect.ValueOf(s)
	divider := slices.Index(names, "|")
	for _, field := range names[:divider] {
		cells = append(cells, marks[share.Elem().FieldByName(field).Bool()])
	}
	cells = append(cells, "|")
	for _, question := range names[divider+1:] {
		cells = append(cells, marks[share.MethodByName(question).Call(nil)[0].Bool()])
	}
	return cells
}
