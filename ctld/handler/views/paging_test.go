package views

import (
	"strings"
	"testing"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
)

// readPages follows the cursors of a list, and returns the names of the items on each page.
func readPages[T any](t *testing.T, name func(T) string, read func(cursor string) (*v1.List[T], error)) (names [][]string) {
	t.Helper()
	var cursor string
	for range 10 {
		list, err := read(cursor)
		if err != nil {
			t.Fatal(err)
		}
		var page []string
		for _, item := range list.Items {
			page = append(page, name(item))
		}
		names = append(names, page)
		cursor = list.NextCursor
		if cursor == "" {
			return names
		}
	}
	t.Fatalf("the list does not end: %v", names)
	return nil
}

func TestLists_RefuseBadCursors(t *testing.T) {
	ctx, c, r := t.Context(), newSearchFixture(t, historyWindow), searchRequest("alice")
	forge := func(text string) string { return cursorFormat(text).encode() }
	for _, cursor := range []string{"!", "100", forge("file -1"), forge("match -1"), forge("file 1 2"), forge("incident 1"), forge("node n1"), forge("other 1")} {
		errs := map[string]error{}
		_, errs["jobs"] = c.searcher.list(ctx, c, r, &v1.JobSearch{Cursor: cursor})
		_, errs["nodes"] = new(nodeLister).list(ctx, c, r, &v1.NodeSearch{Cursor: cursor})
		_, errs["incidents"] = listIncidents(ctx, c, r, &viewrpc.IncidentQuery{Cursor: cursor})
		_, errs["files"] = listJobOutput(ctx, c, r, &viewrpc.JobOutputFilesQuery{Cursor: cursor})
		_, errs["matches"] = searchJobOutput(ctx, c, r, &viewrpc.JobOutputSearch{Text: "x", Cursor: cursor})
		for list, err := range errs {
			if !hasErrorKind(err, api.ErrInvalid) || !strings.Contains(err.Error(), `cursor "`+cursor) {
				t.Errorf("%s with the cursor %s: got %v", list, cursor, err)
			}
		}
	}
}
