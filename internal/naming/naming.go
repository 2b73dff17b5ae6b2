// Package naming holds the one rule for the names of accounts, users, groups, QOS and the like, which every entrance
// applies to new names. Stored names are never checked, because earlier releases and Slurm accepted more.
package naming

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"muster/internal/textfile"
)

// Kind says what a name stands for.
type Kind string

// The kinds of names.
const (
	Account   Kind = "account"
	User      Kind = "user"
	Group     Kind = "group"
	QOS       Kind = "QOS"
	Partition Kind = "partition"
	WCKey     Kind = "wckey"
	Resource  Kind = "resource"
)

// MaxBytes bounds the length of a name, except for that of a partition.
const MaxBytes = 1024

// PartitionPunctuation lists the characters other than letters and digits that the name of a partition may contain.
const PartitionPunctuation = "-_.+:@%=~^/#&!()"

// Check returns an error that says why name cannot be of the given kind, or nil if it can.
func Check(kind Kind, name string) error {
	cause := findFault(kind, name)
	if cause == nil {
		return nil
	}
	article := "a"
	if kind == Account {
		article = "an"
	}
	return fmt.Errorf("%.80q is not a valid name for %s %s: %w", name, article, kind, cause)
}

func findFault(kind Kind, name string) error {
	if name == "" {
		return errors.New("it is empty")
	}
	if kind == Partition {
		if !FitsPartition(name) {
			return errors.New("want up to 64 letters, digits and characters of " + PartitionPunctuation + textfile.Note(name))
		}
		return nil
	}
	withoutJoiners := strings.ReplaceAll(strings.ReplaceAll(name, "\u200c", ""), "\u200d", "") // some scripts are spelled with them
	if suspect := textfile.Suspect(withoutJoiners); suspect != "" {
		return errors.New("it contains " + suspect)
	}
	separators := " \t\n|,=\""
	if kind == Group && strings.TrimSpace(name) == name { // directories have groups such as Domain Users
		separators = separators[1:]
	}
	switch at := strings.IndexAny(name, separators); {
	case len(name) > MaxBytes:
		return fmt.Errorf("it is longer than %d bytes", MaxBytes)
	case at >= 0:
		return fmt.Errorf("it contains %q, which separates or quotes names in lists and reports", name[at])
	case strings.Trim(name, "'") != name:
		return errors.New("it begins or ends with a quotation mark")
	case name[0] == '+' || name[0] == '-':
		return errors.New("it begins with a sign, which adds or removes an item of a list")
	case slices.ContainsFunc(strings.Split(name, "/"), func(part string) bool { return part == "." || part == ".." }):
		return errors.New("scripts build paths from names, in which . and .. would lead elsewhere")
	}
	return nil
}

// FitsPartition reports whether a partition may have the given name.
func FitsPartition(name string) bool {
	isInvalid := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(PartitionPunctuation, r)
	}
	return name != "" && len(name) <= 64 && !strings.ContainsFunc(name, isInvalid)
}

// Split returns the names in a comma-separated list, without the blanks around them.
func Split(list string) []string {
	var items []string
	for item := range strings.SplitSeq(list, ",") {
		if item = textfile.Trim(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
