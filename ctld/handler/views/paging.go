package views

import (
	"cmp"
	"encoding/base64"
	"fmt"

	"muster/api"
)

// cursorFormat is the fmt format of the position in one kind of list. Its first word keeps other lists from accepting it.
type cursorFormat string

func (f cursorFormat) encode(values ...any) string {
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, string(f), values...))
}

// decode stores the values of a cursor, which a caller may have forged. An empty cursor leaves them unchanged.
func (f cursorFormat) decode(cursor string, values ...any) error {
	if cursor == "" {
		return nil
	}
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	if err == nil {
		_, err = fmt.Sscanf(string(text), string(f)+"\n", values...) // the newline matches the end
	}
	if err != nil {
		return invalidCursor(cursor)
	}
	return nil
}

func invalidCursor(cursor string) error {
	return &api.Error{Kind: api.ErrInvalid, Text: fmt.Sprintf("cursor %.64q is invalid", cursor), Hint: "use the next_cursor of the previous page, or none"}
}

// pageSize checks the limit of a query, in which 0 stands for the default.
func pageSize(limit, defaultSize, maxSize int) (int, error) {
	if limit < 0 || limit > maxSize {
		return 0, api.Errorf(api.ErrInvalid, "limit must be between 1 and %d", maxSize)
	}
	return cmp.Or(limit, defaultSize), nil
}
